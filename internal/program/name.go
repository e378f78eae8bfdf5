package program

import (
	"fmt"
	"io"
	"regexp"
	"strings"
)

// Subcommand is the word after which the program hapax is the server.
const Subcommand = "server"

// ownName matches hapax-server as a command, but not as a part of a path.
var ownName = regexp.MustCompile(`(?m)(^|[ (])hapax-server([ :]|$)`)

// adviceInJSON matches the fields of a report that are text for people. Others have keys and paths, which must stay as they are.
var adviceInJSON = regexp.MustCompile(`"(what|do|error)":"([^"\\]|\\.)*"`)

// named returns a text for people, with the commands in it as the user of this program must type them.
// All packages write "hapax-server". After go install, a user may have only "hapax server".
func (p *process) named(text string) string {
	if !p.inHapax {
		return text
	}
	return ownName.ReplaceAllString(text, "${1}hapax "+Subcommand+"${2}")
}

// complain writes a line to standard error.
func (p *process) complain(format string, args ...any) {
	fmt.Fprintln(p.stderr, p.named(fmt.Sprintf(format, args...)))
}

// printReport writes a tool's text for people to standard output.
func (p *process) printReport(write func(io.Writer) error) error {
	var text strings.Builder
	if err := write(&text); err != nil {
		return err
	}
	_, err := io.WriteString(p.stdout, p.named(text.String()))
	return err
}
