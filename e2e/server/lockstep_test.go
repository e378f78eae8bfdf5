package server

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

const lockstepProgram = "./internal/testkit/lockstep"

// stepped is a process of lockstepProgram, whose comment explains the steps.
type stepped struct {
	t       *testing.T
	dataDir string
	steps   *gob.Encoder
	answers *gob.Decoder
	twin    *stepped // if set, it gets the same steps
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
	return &stepped{t, filepath.Join(cmd.Dir, "data"), gob.NewEncoder(in), gob.NewDecoder(out), nil}
}

// do returns the reply, which is empty for a step that is no command, and the key events.
func (s *stepped) do(step ...string) (reply transcript.Reply, events []string) {
	if s.twin != nil {
		s.twin.do(step...)
	}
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

// stored returns the segments of the log and the entries of the checkpoints, by their files. The other bytes depend on
// where a walk ends its pieces, which no format says.
func (s *stepped) stored() map[string][]byte {
	all := map[string][]byte{}
	for dir, read := range map[string]func(string) ([]byte, error){"wal": os.ReadFile, "snapshot": entriesIn} {
		for _, path := range harness.FilesIn(s.t, s.dataDir, dir+"/*") {
			content, err := read(path)
			if err != nil {
				s.t.Fatal(err)
			}
			all[filepath.Base(path)] = content
		}
	}
	return all
}

// entryList is a sink that keeps a line for each entry of a snapshot.
type entryList []string

func (l *entryList) Entries(entries []op.Op) error {
	for _, o := range entries {
		if o.Type == results.EntryType {
			o.Value = slices.Concat(o.Value[:4], o.Value[13:]) // without the place in a result file
		}
		*l = append(*l, fmt.Sprintf("%d %q %d %t %q %d %d", o.DB, o.Key, o.Type, o.Raw, o.Value, o.DeadlineMilli, o.TMilli))
	}
	return nil
}

func (*entryList) Elements(*op.Op) error                   { return nil }
func (*entryList) Library(*op.Op) error                    { return nil }
func (*entryList) Slots(*op.Op) error                      { return nil }
func (*entryList) Taken(journal.LSN, *op.Op) error         { return nil }
func (*entryList) Pieces([]snapshot.Piece) error           { return nil }
func (*entryList) Record(journal.LSN, int64, *op.Op) error { return nil }

func entriesIn(path string) ([]byte, error) {
	f, err := vfs.OS().OpenRead(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var lines entryList
	r, err := snapshot.Open(f, path)
	if err == nil {
		err = r.Load(&lines, snapshot.LoadOptions{})
	}
	slices.Sort(lines)
	return []byte(strings.Join(lines, "\n")), err
}

// lockstep compares our server with the answers that a release has given to the same steps.
type lockstep struct {
	t       *testing.T
	ours    *stepped // with -record, this is the release, and our server is its twin
	release *harness.Oracle
	count   int
	block   []string // the answers since the last comparison
}

// answersInBlock share one digest, which keeps the oracle's file small.
const answersInBlock = 50

func startLockstep(t *testing.T, file string) *lockstep {
	release := harness.NewOracle(t, file)
	l := &lockstep{t: t, ours: startStepped(t, release.Program("lockstep", lockstepProgram)), release: release}
	if release.Records() {
		ours, err := harness.BuildProgram("lockstep", lockstepProgram)
		if err != nil {
			t.Fatal(err)
		}
		l.ours.twin = startStepped(t, ours)
	}
	return l
}

// do demands the reply and the events of the release, in the same order.
func (l *lockstep) do(step ...string) transcript.Reply {
	reply, events := l.ours.do(step...)
	l.note(fmt.Sprintf("%.100q", step), fmt.Sprint(reply.String(), " ", events))
	return reply
}

// note adds an answer to the block.
func (l *lockstep) note(question string, answer any) {
	l.count++
	text := fmt.Sprint(answer)
	l.block = append(l.block, fmt.Sprintf("%d %s: %.200s %.8x", l.count, question, text, sha256.Sum256([]byte(text))))
	if len(l.block) == answersInBlock {
		l.compare()
	}
}

// compare ends the block.
func (l *lockstep) compare() {
	text := strings.Join(l.block, "\n")
	l.block = l.block[:0]
	if !l.release.Agrees(text) {
		l.t.Fatalf("the release has given another answer to one of these steps:\n%s", text)
	}
	if l.release.Records() {
		l.t.Log("\n" + text)
	}
}

// compareFiles is for a closed store. Each file has a digest of its own.
func (l *lockstep) compareFiles() {
	l.compare()
	files := l.ours.stored()
	names := slices.Sorted(maps.Keys(files))
	l.note("the files", names)
	l.compare()
	for _, name := range names {
		if !l.release.Agrees(string(files[name])) {
			l.t.Fatalf("after step %d, %s has other contents", l.count, name)
		}
	}
}

// changeFiles is for a closed store. A twin's files then replace those of the release, because the order of the keys
// after a start depends on where the pieces of a checkpoint end.
func (s *stepped) changeFiles(change func(dataDir string)) {
	if s.twin == nil {
		change(s.dataDir)
		return
	}
	change(s.twin.dataDir)
	if err := errors.Join(os.RemoveAll(s.dataDir), os.CopyFS(s.dataDir, os.DirFS(s.twin.dataDir))); err != nil {
		s.t.Fatal(err)
	}
}
