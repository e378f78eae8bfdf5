package transcript

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/command/all"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/server"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/testkit/clustertest"
	"github.com/hapaxkv/hapax/internal/testkit/streamtest"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// localOptions are the differences between the runs of a script on Hapax.
type localOptions struct {
	shards      int
	loops       int
	backend     string
	plain       bool   // one system call for each read and write
	systemClock bool   // the system clock instead of a clock that @clock moves
	inline      bool   // no goroutines: the test advances snapshots step by step
	noLog       bool   // appendonly no: only snapshots are on disk
	onDisk      bool   // every completed record moves to disk
	role        string // of Script
}

// local is a Hapax server in this process, with files in memory and a clock that the test
// moves. The types memory and tcp decide how connections reach it.
type local struct {
	t      *testing.T
	o      localOptions
	fs     *vfstest.Mem
	manual *clock.Manual
	eng    *engine.Engine
	srv    *server.Server
	users  *acl.Users
}

const (
	dataDir      = "/data"
	databases    = 16
	segmentBytes = 64 << 10 // small, so that scripts need several segments
	startMilli   = 1_900_000_000_000
)

func newLocal(t *testing.T, o localOptions) *local {
	l := &local{t: t, o: o, fs: vfstest.NewMem(), manual: clock.NewManual(startMilli)}
	l.open()
	// A finished subtest, and what its cleanups refer to, stays in memory until its parent ends.
	t.Cleanup(func() { *l = local{} })
	return l
}

// open starts an engine and a server on l.fs.
func (l *local) open() {
	l.eng = l.openEngine(l.fs)
	l.users = acl.NewUsers(all.Commands.Catalog())
	tunables := session.Tunables{SlowlogMicro: 10_000, SlowlogMaxLen: 128, Percentiles: "50 99.9"}
	srv, err := server.New(server.Options{
		Binds:   []string{"127.0.0.1"},
		IOLoops: max(l.o.loops, 1),
		Backend: l.o.backend, NoURing: l.o.plain,
		Version: "test",
		Config:  &settings{l, tunables}, Tunables: tunables,
		Users: l.users, Cluster: clusterFor(l.o.role),
		Logf: func(_ loglevel.Level, format string, args ...any) { l.t.Logf(format, args...) },
	}, l.eng)
	require.NoError(l.t, err)
	l.srv = srv
}

// clusterFor returns the cluster for the role of a script, nil for a standalone server.
func clusterFor(role string) command.Cluster {
	kind, of, clustered := strings.Cut(role, " ")
	if !clustered {
		return nil
	}
	c := clustertest.New(kind == "cluster")
	if of == replica {
		c.Lead(clustertest.NodeB)
	}
	return c
}

// openEngine opens and recovers the store in fs.
func (l *local) openEngine(fs vfs.FS) *engine.Engine {
	source := clock.Source(l.manual)
	if l.o.systemClock {
		source = clock.System()
	}
	e, err := engine.Open(engine.Options{
		FS: fs, Dir: dataDir, Log: !l.o.noLog, SegmentBytes: segmentBytes, Inline: l.o.inline,
		Shards: l.o.shards, Databases: databases, Clock: clock.New(source, nil),
		Results: engine.ResultOptions{OnDisk: l.o.onDisk},
	})
	require.NoError(l.t, err)
	require.NoError(l.t, e.Recover())
	return e
}

// Advance moves the clock forward.
func (l *local) Advance(milli int64) error {
	l.manual.AdvanceMilli(milli)
	return nil
}

// checkReplay replays the log, as SIGKILL would leave it now, into a new store and compares
// the state. Nothing may exist that is not in the log.
func (l *local) checkReplay() error {
	replayed := l.openEngine(l.fs.Kill())
	defer replayed.Close()
	for _, e := range []*engine.Engine{l.eng, replayed} {
		if err := e.Store.Check(); err != nil {
			return err
		}
	}
	return sameState(l.dump(l.eng), l.dump(replayed))
}

// sameState returns the first line in which two dumps differ.
func sameState(want, got string) error {
	if want == got {
		return nil
	}
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range max(len(w), len(g)) {
		a, b := "nothing", "nothing"
		if i < len(w) {
			a = w[i]
		}
		if i < len(g) {
			b = g[i]
		}
		if a != b {
			return fmt.Errorf("state differs:\nwant %s\n got %s", a, b)
		}
	}
	return nil
}

// dump returns every live key of every database, with everything that is stored about it.
func (l *local) dump(e *engine.Engine) string {
	var lines []string
	tx := e.Store.NewTx()
	for db := range databases {
		for cursor := uint64(0); ; {
			tx.Begin(e.Clock.NowMilli(), db)
			cursor = tx.Scan(cursor, 1000, func(key []byte, v shard.Value) {
				if v.OnDisk != results.None {
					k := shard.MakeKey(key)
					v, _ = tx.Peek(&k)
				}
				value := v.Bytes
				if v.Type != shard.String {
					value = elementsOf(tx, key, v.Type)
				}
				lines = append(lines, fmt.Sprintf("db %d key %s type %d raw %t deadline %d value %s",
					db, brief(key), v.Type, v.Raw, v.DeadlineMilli, brief(value)))
			})
			tx.End()
			if cursor == 0 {
				break
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), "\n") // SCAN may return a key twice
}

// elementsOf returns the elements of a collection. Those of hashes and sets are sorted, because
// their order has no meaning.
func elementsOf(tx *shard.Tx, key []byte, t shard.Type) []byte {
	var c shard.Collection
	k := shard.MakeKey(key)
	if err := tx.PeekCollection(&k, t, &c); err != nil {
		return []byte(err.Error())
	}
	if t == shard.Stream {
		var e op.Elements
		c.AppendTo(&e)
		return []byte(streamtest.Sorted(e.Bytes))
	}
	var all []string
	for name, value := range c.All() {
		all = append(all, fmt.Sprintf("%q %q", name, value))
	}
	if t == shard.Set || t == shard.Hash {
		slices.Sort(all)
	}
	return []byte(strings.Join(all, "\n"))
}

// brief returns b, or a short text that identifies it if b is long.
func brief(b []byte) string {
	if len(b) <= 100 {
		return fmt.Sprintf("%q", b)
	}
	return fmt.Sprintf("%d bytes %x", len(b), sha256.Sum256(b))
}

// settings is the part of CONFIG that scripts change.
type settings struct {
	l   *local
	now session.Tunables
}

func (s *settings) Get([]string) [][2]string { return nil }
func (s *settings) Rewrite() error {
	return command.Error("ERR The server is running without a config file")
}

func (s *settings) LoadUsers() error { return command.ErrNoUsersFile }
func (s *settings) SaveUsers() error { return command.ErrNoUsersFile }

func (s *settings) Set(pairs [][2]string) error {
	t := s.now
	for _, p := range pairs {
		switch p[0] {
		case "requirepass":
			s.l.users.Require(p[1])
		case "proto-max-bulk-len", "slowlog-log-slower-than", "slowlog-max-len", "latency-monitor-threshold":
			n, err := strconv.ParseInt(p[1], 10, 64)
			if err != nil {
				return err
			}
			*map[string]*int64{
				"proto-max-bulk-len": &t.MaxBulkBytes, "slowlog-log-slower-than": &t.SlowlogMicro, "slowlog-max-len": &t.SlowlogMaxLen,
				"latency-monitor-threshold": &t.DelayMilli,
			}[p[0]] = n
		case "set-max-intset-entries", "stream-node-max-entries", "stream-node-max-bytes":
			n, err := strconv.ParseInt(p[1], 10, 64)
			if err != nil {
				return err
			}
			e := *cmp.Or(t.Encodings, &command.DefaultEncodings)
			*map[string]*int64{
				"set-max-intset-entries": &e.IntsetEntries, "stream-node-max-entries": &e.StreamNodeEntries, "stream-node-max-bytes": &e.StreamNodeBytes,
			}[p[0]] = n
			t.Encodings = &e
		case "notify-keyspace-events":
			t.KeyEvents = session.KeyEvents(p[1])
		case "idem-protect":
			t.Protection = command.Protection(slices.Index(command.Protections, p[1]))
		case "maxmemory-policy":
			policy := slices.Index(shard.EvictionPolicies[:], p[1])
			if policy < 0 {
				return fmt.Errorf("no policy %s", p[1])
			}
			t.Eviction = shard.EvictionPolicy(policy)
		default:
			return fmt.Errorf("scripts do not change %s", p[0])
		}
	}
	s.now = t
	s.l.srv.Retune(t)
	return nil
}
