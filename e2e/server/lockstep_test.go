package server

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

const lockstepProgram = "./internal/testkit/lockstep"

// stepped is a process of lockstepProgram, whose comment explains the steps.
type stepped struct {
	t       *testing.T
	dataDir string
	steps   *gob.Encoder
	answers *gob.Decoder
}

func startStepped(t *testing.T, program string) *stepped {
	cmd := exec.Command(program)
	cmd.Dir, cmd.Stderr = t.TempDir(), os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil {
			t.Error(err)
		}
	})
	return &stepped{t, filepath.Join(cmd.Dir, "data"), gob.NewEncoder(in), gob.NewDecoder(out)}
}

// do returns the reply, which is empty for a step that is no command, and the key events.
func (s *stepped) do(step ...string) (reply transcript.Reply, events []string) {
	var answer [2][]byte
	err := s.steps.Encode(step)
	if err == nil {
		err = s.answers.Decode(&answer)
	}
	if err == nil && step[0][0] != '!' {
		reply, err = transcript.ReadReply(bufio.NewReader(bytes.NewReader(answer[0])))
	}
	for in := bufio.NewReader(bytes.NewReader(answer[1])); err == nil; {
		if _, end := in.Peek(1); end != nil {
			return reply, events
		}
		var event transcript.Reply
		event, err = transcript.ReadReply(in)
		events = append(events, event.String())
	}
	s.t.Fatalf("%.100q: %v", step, err)
	return reply, nil
}

func (s *stepped) info(field string) int {
	reply, _ := s.do("INFO", "everything")
	n, err := strconv.Atoi(regexp.MustCompile(`\n` + field + `:(\d+)`).FindStringSubmatch(string(reply.Text))[1])
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func (s *stepped) files() map[string][]byte {
	all := map[string][]byte{}
	err := fs.WalkDir(os.DirFS(s.dataDir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			all[name] = harness.Read(s.t, filepath.Join(s.dataDir, name))
		}
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return all
}

// lockstep is our server and that of a release. Both get the same steps.
type lockstep struct {
	t            *testing.T
	ours, theirs *stepped
	count        int
}

// do fails unless both give the same reply and the same events, in the same order.
func (l *lockstep) do(step ...string) transcript.Reply {
	l.count++
	got, gotEvents := l.ours.do(step...)
	want, wantEvents := l.theirs.do(step...)
	if got.String() != want.String() {
		l.t.Fatalf("step %d, %.100q:\n got %.2000s\nwant %.2000s", l.count, step, got, want)
	}
	if !slices.Equal(gotEvents, wantEvents) {
		l.t.Fatalf("step %d, %.100q has other events:\n got %.2000s\nwant %.2000s", l.count, step, gotEvents, wantEvents)
	}
	return got
}

// exchangeFiles compares the files of two closed stores, and gives each those of the other.
func (l *lockstep) exchangeFiles() {
	got, want := l.ours.files(), l.theirs.files()
	harness.WantEqual(l.t, slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got)))
	for name := range want {
		if !bytes.Equal(got[name], want[name]) {
			l.t.Fatalf("after step %d, %s has other bytes", l.count, name)
		}
	}
	a, b := l.ours.dataDir, l.theirs.dataDir
	if err := errors.Join(os.Rename(a, a+".aside"), os.Rename(b, a), os.Rename(a+".aside", b)); err != nil {
		l.t.Fatal(err)
	}
}
