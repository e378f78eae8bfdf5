//go:build integration

package program

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/releases"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// serveFrozen starts a server whose clock shows the time just after the files were frozen, so
// that their deadlines never pass.
func serveFrozen(t *testing.T, f releases.Frozen, port string, args ...string) (*running, *redis.Client) {
	r := &running{t: t, signals: make(chan os.Signal, 4), exit: make(chan int, 1), stdout: newOutput(), stderr: newOutput()}
	p := &process{
		args: append(args, "--bind", "127.0.0.1", "--port", port, "--save", "", "--wal-segment-size", "1mb"), dir: f.Dir,
		stdout: r.stdout, stderr: r.stderr, signals: r.signals, clocks: pace.NewSetBack(t, time.Since(f.At)).Source(),
	}
	go func() { r.exit <- p.main() }()
	rdb := redis.NewClient(&redis.Options{Addr: net.JoinHostPort("127.0.0.1", port), ContextTimeoutEnabled: true, ReadTimeout: time.Minute})
	t.Cleanup(func() {
		rdb.Close()
		r.stop()
	})
	return r, rdb
}

// briefGraceMilli replaces the default grace period, with which each store of each release would take ten seconds.
// TestServerOfARelease keeps the default.
const briefGraceMilli = "200"

// awaitEndOfGrace returns when the leases that had ended before the start count as ended again.
func awaitEndOfGrace(t *testing.T, rdb *redis.Client) {
	key := releases.Parts[0] + "_unknown"
	if rdb.Exists(t.Context(), key).Val() == 0 { // a release from before HOLD
		return
	}
	for {
		reply, err := rdb.Do(t.Context(), "DEDUP", key, "CLAIM", time.Hour.Milliseconds(), "HOLD").Slice()
		require.NoError(t, err)
		if reply[0] != "inflight" {
			return
		}
		require.LessOrEqual(t, reply[1], int64(10_000), "more than the grace period is left")
		time.Sleep(100 * time.Millisecond)
	}
}

// A server of a release was killed. Its snapshot, log and audit files open whole. A program finds
// its responses and messages, and every command, directive, flag and field of INFO is still there.
func TestServerOfARelease(t *testing.T) {
	t.Parallel()
	releases.Each(t, "server", func(t *testing.T, f releases.Frozen) {
		data, audit := filepath.Join(f.Dir, "data"), filepath.Join(f.Dir, "audit.jsonl")
		succeeds(t, "check", data)
		succeeds(t, "check", "--audit", audit)
		r, rdb := serveFrozen(t, f, testserver.FreePort(t), "--dir", data, "--audit-file", audit)
		r.await("Ready to accept connections")
		awaitEndOfGrace(t, rdb)
		got := releases.Answers{}
		got.AskKeys(t.Context(), rdb)
		releases.OnServer(rdb, f.Dir).Ask(t.Context(), got)
		got.AskNames(t.Context(), rdb)
		got.AskInfo(t.Context(), rdb)
		got.AskHelp(func(args ...string) string { return succeeds(t, args...) })
		f.Compare(t, got)
		require.Zero(t, r.stop())
		succeeds(t, "check", data, "--audit", audit) // the new lines continue the chain
	})
}

// A server of a release was killed while its completed records were in result files.
func TestResultFilesOfARelease(t *testing.T) {
	t.Parallel()
	releases.Each(t, "results", func(t *testing.T, f releases.Frozen) {
		data := filepath.Join(f.Dir, "data")
		succeeds(t, "check", data)
		r, rdb := serveFrozen(t, f, testserver.FreePort(t), "--dir", data, "--dedup-grace-period", briefGraceMilli)
		r.await("Ready to accept connections")
		awaitEndOfGrace(t, rdb)
		got := releases.Answers{}
		got.AskKeys(t.Context(), rdb)
		releases.OnServer(rdb, f.Dir).Ask(t.Context(), got)
		f.Compare(t, got)
		require.Equal(t, "OK", rdb.Save(t.Context()).Val())
		require.Zero(t, r.stop())
		succeeds(t, "check", data)
	})
}

// A snapshot of a release is a backup that can be restored.
func TestBackupOfARelease(t *testing.T) {
	t.Parallel()
	releases.Each(t, "server", func(t *testing.T, f releases.Frozen) {
		restored := filepath.Join(f.Dir, "restored")
		succeeds(t, "restore", snapshots(t, filepath.Join(f.Dir, "data"))[0], "--dir", restored, "--resume")
		r, rdb := serveFrozen(t, f, testserver.FreePort(t), "--dir", restored, "--dedup-grace-period", briefGraceMilli)
		r.await("Ready to accept connections")
		askFirstPart(t, f, rdb)
	})
}

// askFirstPart compares the keys of a store that has only the first part.
func askFirstPart(t *testing.T, f releases.Frozen, rdb *redis.Client) {
	awaitEndOfGrace(t, rdb)
	got := releases.Answers{}
	got.AskKeys(t.Context(), rdb)
	for question := range f.Answers {
		// The second part swaps two databases again.
		if !strings.Contains(question, " "+releases.Parts[0]+"_") || strings.Contains(question, "swapped") {
			delete(f.Answers, question)
		}
	}
	f.Compare(t, got)
}

// Each generation in the backup directory of a release can be restored, also after today's backup has added one.
func TestBackupDirectoryOfARelease(t *testing.T) {
	t.Parallel()
	for _, generation := range []string{"1", "2"} {
		t.Run("generation "+generation, func(t *testing.T) {
			t.Parallel()
			releases.Each(t, "backups", func(t *testing.T, f releases.Frozen) {
				backups, newest, restored := filepath.Join(f.Dir, "backups"), filepath.Join(f.Dir, "newest"), filepath.Join(f.Dir, "restored")
				succeeds(t, "check", backups)
				succeeds(t, "restore", backups, "--dir", newest)
				require.Contains(t, succeeds(t, "backup", newest, backups), "generation 3")
				succeeds(t, "check", backups)
				succeeds(t, "restore", backups, "--dir", restored, "--generation", generation, "--resume")
				r, rdb := serveFrozen(t, f, testserver.FreePort(t), "--dir", restored, "--dedup-grace-period", "0")
				r.await("Ready to accept connections")
				if generation == "1" {
					askFirstPart(t, f, rdb)
					return
				}
				got := releases.Answers{}
				got.AskKeys(t.Context(), rdb)
				f.Compare(t, got)
			})
		})
	}
}

// A store that a release has left in quarantine, or has meant to, lets no operation begin. One that was resumed does.
func TestQuarantineOfARelease(t *testing.T) {
	t.Parallel()
	releases.Each(t, "quarantine", func(t *testing.T, f releases.Frozen) {
		got := releases.Answers{}
		for _, name := range releases.Quarantines {
			r, rdb := serveFrozen(t, f, testserver.FreePort(t), "--dir", filepath.Join(f.Dir, name), "--dedup-grace-period", "0")
			r.await("Ready to accept connections")
			got.AskQuarantine(t.Context(), rdb, name)
		}
		f.Compare(t, got)
	})
}

// Three nodes of a release were killed. Their directories make a cluster again. All releases, and all runs of this
// test on a machine, take turns on the same ports, so each turn must be short.
func TestClusterOfARelease(t *testing.T) {
	t.Parallel()
	releases.Each(t, "cluster", func(t *testing.T, f releases.Frozen) {
		reservation, err := releases.ReserveNodes()
		require.NoError(t, err)
		t.Cleanup(func() { reservation.Close() })
		var nodes []*running
		var clients []*redis.Client
		for _, port := range releases.Nodes {
			dir := filepath.Join(f.Dir, port)
			succeeds(t, "check", dir)
			r, rdb := serveFrozen(t, f, port, "--dir", dir, "--cluster-nodes", releases.ClusterNodes, "--dedup-grace-period", briefGraceMilli)
			r.await("Listening on")
			nodes, clients = append(nodes, r), append(clients, rdb)
		}
		leader := releases.Leader(t.Context(), clients)
		require.NotNil(t, leader, "no node leads:\n%s\n%s\n%s", nodes[0].stdout, nodes[1].stdout, nodes[2].stdout)
		awaitEndOfGrace(t, leader)
		got := releases.Answers{}
		got.AskKeys(t.Context(), leader)
		got.AskInfo(t.Context(), leader)
		f.Compare(t, got)
		for _, r := range nodes { // together, so that none waits to hand over
			r.signals <- syscall.SIGTERM
		}
	})
}
