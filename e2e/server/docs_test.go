package server

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

// TestDocs runs the examples of the documents in both protocols. These are the blocks that are
// marked "hapax", in the format of internal/testkit/transcript. Each block starts on an empty server.
func TestDocs(t *testing.T) {
	t.Parallel()
	clock := pace.New(t)
	s := running{harness.StartOn(t, clock, t.TempDir()), clock}
	blocks := 0
	for _, doc := range documents(t) {
		text, err := os.ReadFile(doc)
		if err != nil {
			t.Fatal(err)
		}
		name, err := filepath.Rel("..", doc)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range harness.FencedBlocks(string(text), "hapax") {
			blocks++
			t.Run(fmt.Sprintf("%s:%d", filepath.ToSlash(name), b.Line), func(t *testing.T) {
				parsed, err := transcript.Parse(name, strings.Repeat("\n", b.Line)+b.Text)
				if err != nil {
					t.Fatal(err)
				}
				if parsed.Role != "" {
					return // internal/testkit/transcript runs it on a node of a cluster
				}
				for _, protocol := range []int{2, 3} {
					if parsed.Resp == 0 || parsed.Resp == protocol {
						runBlock(t, s, parsed, protocol)
					}
				}
			})
		}
	}
	if blocks < 3 {
		t.Errorf("only %d examples found", blocks)
	}
}

func documents(t *testing.T) []string {
	t.Helper()
	docs, err := filepath.Glob("../*.md")
	if err != nil {
		t.Fatal(err)
	}
	readmes, err := filepath.Glob("../examples/*/README.md")
	if err != nil {
		t.Fatal(err)
	}
	docs = append(docs, readmes...)
	err = filepath.WalkDir("../docs", func(path string, d fs.DirEntry, err error) error {
		if err == nil && filepath.Ext(path) == ".md" {
			docs = append(docs, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return docs
}

// runBlock runs a block on an empty server.
func runBlock(t *testing.T, s running, parsed *transcript.Script, protocol int) {
	t.Helper()
	clean := harness.Dial(t, s.Server)
	for _, command := range []string{"CONFIG SET idem-protect no", "FLUSHALL", "CONFIG SET idem-protect auto", "FUNCTION FLUSH", "CONFIG RESETSTAT", "ACL LOG RESET"} {
		clean.Want("+OK", command)
	}
	clean.Do("ACL", "DELUSER", "payments", "report", "cleaner")
	runner := transcript.Runner{Target: s, Proto: protocol, RealTime: true}
	if err := runner.Run(parsed); err != nil {
		t.Errorf("in RESP%d: %v", protocol, err)
	}
}

// running is the server for the examples.
type running struct {
	*harness.Server
	clock *pace.Clock
}

func (r running) Dial() (transcript.Conn, error) {
	c, err := net.Dial("tcp", r.Addr)
	if err != nil {
		return nil, err
	}
	return transcript.NewNetConn(c), nil
}

func (r running) Advance(milli int64) error {
	r.clock.Sleep(time.Duration(milli) * time.Millisecond)
	return nil
}

func (r running) Reopen() error { return errors.New("an example doesn't restart the server") }
