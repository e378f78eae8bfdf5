package subcommand

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/engine/auditfile"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/storelog"
	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/testkit/testlog"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

var updateDocs = flag.Bool("update-docs", false, "write what the examples of docs/command-line.md print into it")

const toolsPage = "../../../docs/command-line.md"

// TestToolDocs runs the examples of docs/command-line.md. In each block tagged console, it runs
// the lines that begin with $ and compares their output with the lines that follow. Each
// block starts with the same directory.
func TestToolDocs(t *testing.T) {
	progname.SetInHapax(true) // for the whole process, so the test is not parallel
	defer progname.SetInHapax(false)
	text, err := os.ReadFile(toolsPage)
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```console\n(.*?)```")
	got := blocks.ReplaceAllStringFunc(string(text), func(block string) string {
		body := strings.TrimSuffix(strings.TrimPrefix(block, "```console\n"), "```")
		return "```console\n" + runExamples(t, body) + "```"
	})
	if *updateDocs {
		require.NoError(t, os.WriteFile(toolsPage, []byte(got), 0o644))
	}
	require.Equal(t, string(text), got, "go test ./internal/tool/subcommand -run TestToolDocs -update-docs writes it anew")
	for _, name := range FileTools() {
		require.Contains(t, string(text), "\n$ hapax server "+name+" ", "every tool has an example")
	}
}

// runExamples runs the commands of a block and returns it with what they print.
func runExamples(t *testing.T, body string) string {
	t.Helper()
	dir := t.TempDir()
	exampleStore(t, filepath.Join(dir, "data"), strings.Contains(body, "--audit"))
	var out strings.Builder
	for line := range strings.Lines(body) {
		command, ok := strings.CutPrefix(strings.TrimSpace(line), "$ ")
		if !ok {
			continue
		}
		printed, code := runExample(t, dir, command)
		out.WriteString("$ " + command + "\n" + printed)
		if code != 0 {
			fmt.Fprintf(&out, "[exit code %d]\n", code)
		}
	}
	return out.String()
}

// age is the only output of the examples that changes from day to day.
var age = regexp.MustCompile(`, \w+ old\n`)

func runExample(t *testing.T, dir, command string) (printed string, code int) {
	t.Helper()
	args, ok := strings.CutPrefix(command, "hapax server ")
	if !ok {
		sh := exec.Command("sh", "-c", command)
		sh.Dir = dir
		out, err := sh.CombinedOutput()
		require.NoError(t, err, string(out))
		return string(out), 0
	}
	var words []string
	for w := range strings.FieldsSeq(args) {
		words = append(words, strings.Trim(w, "'"))
	}
	out := new(testlog.Buffer)
	code = Run(&Process{Args: words, Dir: dir, Stdout: out, Stderr: out, Clocks: clock.NewManual(1_800_000_010_000)})
	printed = strings.ReplaceAll(out.String(), filepath.ToSlash(dir)+"/", "")
	return age.ReplaceAllString(printed, ", 90s old\n"), code
}

// exampleStore creates the directory of the examples, always with the same content. If it
// is audited, audit.jsonl is beside it.
func exampleStore(t *testing.T, dir string, audited bool) {
	t.Helper()
	var audit storelog.Auditor
	if audited {
		audit = auditfile.New(auditfile.Options{FS: vfs.OS(), Path: filepath.Join(filepath.Dir(dir), "audit.jsonl"), Dir: dir, Inline: true})
	}
	src := clock.NewManual(1_800_000_000_000)
	salts := uint64(0x48617061780000)
	e, err := engine.Open(engine.Options{
		FS: vfs.OS(), Dir: dir, Log: true, Shards: 1, Databases: 16, SegmentBytes: 8192, Clock: clock.New(src, nil), Inline: true,
		Audit: audit,
		Salt:  func() uint64 { salts++; return salts },
	})
	require.NoError(t, err)
	require.NoError(t, e.Recover())
	s := &exampleWriter{t: t, e: e, src: src, tx: e.Store.NewTx(), audited: audited}
	s.set("greeting", []byte("hello"))
	s.idem("order:1", idem.Pending, "first-try", "")
	s.save()
	s.idem("order:1", idem.Completed, "first-try", "paid")
	s.idem("order:2", idem.Pending, "first-try", "")
	s.save()
	s.delete("order:2")
	s.idem("order:2", idem.Pending, "second-try", "")
	s.set("picture", []byte{0x89, 'P', 'N', 'G'})
	s.dedup("message:7", claim.Claimed)
	s.dedup("message:7", claim.Accepted)
	require.NoError(t, e.Close())
}

type exampleWriter struct {
	t   *testing.T
	e   *engine.Engine
	src *clock.Manual
	tx  *shard.Tx

	audited bool
}

// note adds a note to the log about the next write.
func (s *exampleWriter) note(tx *shard.Tx, a op.Action) {
	if s.audited {
		tx.Annotate(a, "shop", "10.0.0.7:50412")
	}
}

func (s *exampleWriter) on(key string, f func(tx *shard.Tx, k *shard.Key)) {
	s.t.Helper()
	s.src.AdvanceMilli(1000)
	k := shard.MakeKey([]byte(key))
	s.tx.Begin(s.e.Clock.NowMilli(), 0)
	s.tx.LockKeys([]shard.Key{k})
	f(s.tx, &k)
	s.tx.End()
	require.NoError(s.t, s.e.Log().Commit(s.e.Last()))
}

func (s *exampleWriter) set(key string, value []byte) {
	s.on(key, func(tx *shard.Tx, k *shard.Key) { require.NoError(s.t, tx.Put(k, shard.Value{Bytes: value})) })
}

func (s *exampleWriter) delete(key string) {
	s.on(key, func(tx *shard.Tx, k *shard.Key) { require.True(s.t, tx.Delete(k)) })
}

func (s *exampleWriter) idem(key string, state idem.State, owner, result string) {
	s.on(key, func(tx *shard.Tx, k *shard.Key) {
		r := idem.Record{State: state, Fingerprint: []byte("request-digest"), Owner: []byte(owner), Result: []byte(result)}
		deadline := s.e.Clock.NowMilli() + 600_000
		if v, ok := tx.Get(k); ok {
			deadline = v.DeadlineMilli
		}
		s.note(tx, map[idem.State]op.Action{idem.Pending: op.IdemAcquired, idem.Completed: op.IdemCompleted}[state])
		require.NoError(s.t, tx.PutIdem(k, idem.Append(nil, &r), nil, deadline))
	})
}

func (s *exampleWriter) dedup(key string, state claim.State) {
	s.on(key, func(tx *shard.Tx, k *shard.Key) {
		r := claim.Record{State: state, Fence: 134_243_974_144_000, RetainMilli: 86_400_000, MomentMilli: s.e.Clock.NowMilli()}
		if state == claim.Claimed {
			r.MomentMilli += 30_000
		}
		copy(r.Token[:], "sixteen letters.")
		s.note(tx, map[claim.State]op.Action{claim.Claimed: op.DedupClaimed, claim.Accepted: op.DedupAccepted}[state])
		require.NoError(s.t, tx.PutDedup(k, claim.Append(nil, &r), nil, r.DeadlineMilli(), r.Fence))
	})
}

func (s *exampleWriter) save() {
	_, err := s.e.Snapshots.Start(cause.Rule)
	require.NoError(s.t, err)
	for !s.e.Snapshots.Step() {
	}
	require.NoError(s.t, s.e.Snapshots.Status().LastErr)
}
