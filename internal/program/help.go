package program

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/spelling"
	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/tool/subcommand"
)

func printVersion(w io.Writer) {
	fmt.Fprintf(w, "Hapax server v=%s go=%s %s/%s\n", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

const helpHead = `Usage: %[1]s [file | -] [--directive value...]
       %[1]s TOOL [argument...]

Run the server:
  %[1]s                             serve on 127.0.0.1:6379, data in this directory
  %[1]s --port 7000 --dir /data     choose the port and the data directory
  %[1]s /etc/hapax/hapax.conf       read a file in redis.conf syntax

Back up and restore the data directory of a server or a gateway:
  %[1]s backup DIR BACKUP           back up a store, running or stopped
  %[1]s backup DIR BACKUP --follow  keep running, and copy new writes each second
  %[1]s check BACKUP                verify a backup or a data directory
  %[1]s restore BACKUP --dir NEW    make a data directory from a backup, or from dump.rdb

Other tools:
  %[1]s cli PING                    run a command, as redis-cli does. See cli --help
  %[1]s demo                        see a payment that is made once, despite a crash
  %[1]s %[2]s --help
                                           explain a tool for files, as docs/command-line.md does

Flags:
  --check-config   check the configuration, print its errors and exit
  --healthcheck    send PING to the running server with this configuration. With --tls over
                   TLS, and with --cacert, --cert, --key, --sni, --insecure as in redis-cli
  -v, --version    print the version
  -h, --help       print this help

A directive is a line of the file (port 7000), a flag (--port 7000) or a variable (HAPAX_PORT=7000).
Flags and variables win over the file. The file - is standard input. Most servers need only dir,
bind, port, maxmemory, and requirepass or aclfile. See docs/operating/production.md.

Directives, with their defaults:
`

// helpFoot is what a terminal still shows after the long list of directives.
const helpFoot = `
Most other directives of Redis are accepted and have no effect. See docs/configuration.md.
Examples, backup, restore and the other tools are at the top: %s --help | more
`

func (p *process) printHelp() {
	w := p.stdout
	fmt.Fprintf(w, helpHead, progname.Server(), strings.Join(subcommand.FileTools(), "|"))
	for _, s := range config.Describe() {
		if s.Idle {
			continue
		}
		fmt.Fprintf(w, "\n%s\n", s.Title)
		for _, r := range s.Rows {
			fmt.Fprintf(w, "  %-27s %s\n", r.Name, r.Default)
			printIndented(w, r.PlainDoc())
		}
	}
	fmt.Fprintf(w, helpFoot, progname.Server())
}

// printIndented wraps a paragraph of the help.
func printIndented(w io.Writer, text string) {
	const indent, maxColumns = "     ", 100
	line := indent
	for word := range strings.FieldsSeq(text) {
		if len(line)+1+len(word) > maxColumns {
			fmt.Fprintln(w, line)
			line = indent
		}
		line += " " + word
	}
	fmt.Fprintln(w, line)
}

// bareWord matches words that look like the name of a tool. Names of configuration files
// rarely do.
var bareWord = regexp.MustCompile(`^[A-Za-z]+$`)

// unknownWord returns an error text if the first argument looks like the name of a tool,
// but is neither a tool nor a file. The text suggests the right name. For all other
// arguments it returns "".
func (p *process) unknownWord() string {
	if len(p.args) == 0 || !bareWord.MatchString(p.args[0]) {
		return ""
	}
	word := p.args[0]
	if _, err := os.Stat(p.path(word)); err == nil {
		return ""
	}
	names := subcommand.FileTools()
	guess := ""
	if near, _ := spelling.Nearest(strings.ToLower(word), names); near != "" {
		guess = " Did you mean '" + near + "'?"
	}
	return fmt.Sprintf("there is no tool and no configuration file '%s'.%s\n"+
		"The tools are %s. To start the server, leave the word out. See %s --help.",
		word, guess, strings.Join(names, ", "), progname.Server())
}
