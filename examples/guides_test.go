//go:build integration

package examples_test

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/examples/internal/process"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// program is a program that a guide starts in its own terminal.
type program struct {
	command string // beginning of its command line
	ready   string // what it prints when it is ready
	// The default arguments of the program. A test replaces them by other ports and
	// directories.
	defaults string
	source   string // file that defines these defaults
}

var programs = []program{
	{command: "make run", ready: "Ready to accept connections",
		defaults: "PORT=6379 DATA=/tmp/data BIN=/tmp/hapax-server"},
	{command: "go run ./examples/httpapi", source: "examples/httpapi/main.go",
		defaults: "-listen localhost:8080 -hapax localhost:6379"},
	{command: "go run ./examples/queue", source: "examples/queue/main.go",
		defaults: "-api http://alice:secret@localhost:8080/payments -hapax localhost:6379"},
}

// reader follows a guide from its beginning.
type reader struct {
	t       *testing.T
	here    *strings.Replacer // replaces the guide's ports and directories by those of the test
	running *process.Process  // the latest program that was started
}

func TestGuides(t *testing.T) {
	guides := guidePages(t)
	require.NotEmpty(t, guides)
	lookAtTheTree(t)
	for _, guide := range guides {
		t.Run(strings.TrimPrefix(guide, root+"/"), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(guide)
			require.NoError(t, err)
			var r *reader
			for _, b := range blocks(string(text)) {
				if b.kind == "console" && r == nil {
					r = newReader(t)
				}
				if r != nil && (b.kind == "console" || b.kind == "text") {
					r.follow(b)
				}
			}
		})
	}
}

// lookAtTheTree makes the result of this test depend on every Go file. The guides compile
// programs with commands, which the test cache of Go does not know about.
func lookAtTheTree(t *testing.T) {
	require.NoError(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && slices.Contains([]string{".git", "bin", "data", "clients"}, d.Name()) {
			return fs.SkipDir
		}
		return err
	}))
}

func newReader(t *testing.T) *reader {
	t.Helper()
	return &reader{t: t, here: strings.NewReplacer(
		"6379", testserver.FreePort(t), "8080", testserver.FreePort(t), "/tmp/", t.TempDir()+"/")}
}

// follow runs each command after "$ " in a console block. A text block has the expected output
// of the program that was started last.
func (r *reader) follow(b block) {
	r.t.Helper()
	if b.kind == "text" {
		require.NotNil(r.t, r.running, "line %d: nothing runs that could say this", b.line)
		r.awaitLines(b.text)
		return
	}
	require.True(r.t, strings.HasPrefix(b.text, "$ "), "line %d: a console begins with a command", b.line)
	if strings.Contains(b.text, "curl ") {
		testserver.Need(r.t, "curl")
	}
	for _, step := range strings.Split("\n"+b.text, "\n$ ")[1:] {
		command, want, _ := strings.Cut(strings.TrimSuffix(step, "\n"), "\n")
		cmd := exec.Command("bash", "-c", r.here.Replace(r.withDefaults(command)))
		cmd.Dir = root
		if p := programOf(command); p != nil {
			r.running = process.Start(r.t, cmd)
			if want == "" && p.ready != "" {
				r.running.Await(p.ready)
			}
			r.awaitLines(want)
			continue
		}
		got, _ := cmd.CombinedOutput() // some commands are meant to fail; their output shows the error
		require.Equal(r.t, r.here.Replace(want), strings.TrimSpace(string(got)), "line %d: %s", b.line, command)
	}
}

func (r *reader) awaitLines(text string) {
	r.t.Helper()
	for line := range strings.Lines(text) {
		r.running.Await(r.here.Replace(strings.TrimSpace(line)))
	}
}

func programOf(command string) *program {
	for i := range programs {
		if strings.HasPrefix(command, programs[i].command) {
			return &programs[i]
		}
	}
	return nil
}

// withDefaults adds the default arguments of a program.
func (r *reader) withDefaults(command string) string {
	for _, p := range programs {
		if !strings.Contains(command, p.command) || strings.HasPrefix(command, "go build") {
			continue
		}
		command += " " + p.defaults
		if p.source == "" {
			continue
		}
		source, err := os.ReadFile(filepath.Join(root, p.source))
		require.NoError(r.t, err)
		words := strings.Fields(p.defaults)
		for i := 0; i < len(words); i += 2 {
			require.Contains(r.t, string(source), fmt.Sprintf("%q, %q", words[i][1:], words[i+1]))
		}
	}
	return command
}
