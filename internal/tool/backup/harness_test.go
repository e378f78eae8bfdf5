package backup

import (
	"fmt"
	"maps"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/tool"
)

const (
	dataDir    = "data"
	destDir    = "dest"
	startMilli = int64(1_800_000_000_000)
)

// server is an engine on a file system of its own, and the results that it has acknowledged.
type server struct {
	t     *testing.T
	fs    *vfstest.Mem
	clock *clock.Manual
	*engine.Engine
	paid map[string]string
}

func withResults(o *engine.Options) { o.Results.OnDisk = true }

func withoutLog(o *engine.Options) { o.Log = false }

// asNode makes the server the only node of a cluster.
func asNode(o *engine.Options) {
	o.Cluster = &engine.Cluster{
		Enter: func(bool, func() bool) (datadir.Identity, *replica.Member, error) {
			return datadir.Identity{Cluster: 1, Node: 2}, &replica.Member{ID: 2}, nil
		},
		Known: func(datadir.Identity) {}, Send: func([]*pb.Message) {}, StepDown: func() {}, Changed: func() {},
		TickNano: 1e8, BacklogBytes: 1 << 20,
	}
}

func optionsOn(fs vfs.FS, settings ...func(*engine.Options)) engine.Options {
	o := engine.Options{FS: fs, Dir: dataDir, Log: true, Shards: 2, Databases: 4, SegmentBytes: 16 << 10, Clock: clock.New(clock.NewManual(startMilli), nil), Inline: true}
	for _, set := range settings {
		set(&o)
	}
	return o
}

func tryStart(t *testing.T, fs *vfstest.Mem, settings ...func(*engine.Options)) (s *server, err error) {
	s = &server{t: t, fs: fs, clock: clock.NewManual(startMilli), paid: map[string]string{}}
	o := optionsOn(fs, append([]func(*engine.Options){func(o *engine.Options) { o.Clock = clock.New(s.clock, nil) }}, settings...)...)
	s.Engine, err = engine.Open(o)
	if err != nil {
		return nil, err
	}
	if err := s.Recover(); err != nil {
		require.NoError(t, s.Close())
		return nil, err
	}
	if note := datadir.ReadRestored(fs, dataDir); note.UpToMilli != 0 { // as the program does
		note.StartedMilli = startMilli
		require.NoError(t, note.Write(fs, dataDir))
	}
	for o.Cluster != nil && !s.Group().Leads() {
		s.Group().Tick()
	}
	return s, nil
}

func startOn(t *testing.T, fs *vfstest.Mem, settings ...func(*engine.Options)) *server {
	t.Helper()
	s, err := tryStart(t, fs, settings...)
	require.NoError(t, err)
	return s
}

func start(t *testing.T, settings ...func(*engine.Options)) *server {
	t.Helper()
	return startOn(t, vfstest.NewMem(), settings...)
}

func (s *server) stop() { require.NoError(s.t, s.Close()) }

func (s *server) on(key string, f func(tx *shard.Tx, k *shard.Key)) {
	tx, k := s.Store.NewTx(), shard.MakeKey([]byte(key))
	tx.Begin(s.Clock.NowMilli(), 0)
	defer tx.End()
	tx.LockKeys([]shard.Key{k})
	f(tx, &k)
}

func (s *server) commit() {
	if s.Log() != nil {
		require.NoError(s.t, s.Journal().Commit(s.Last()))
	}
}

// payWith begins and completes an operation.
func (s *server) payWith(key, result string) {
	s.clock.AdvanceMilli(1)
	deadlineMilli := s.Clock.NowMilli() + 86_400_000
	r := idem.Record{State: idem.Pending, Fingerprint: []byte("f"), Owner: []byte("me")}
	for range 2 {
		s.on(key, func(tx *shard.Tx, k *shard.Key) {
			require.NoError(s.t, tx.PutIdem(k, idem.Append(nil, &r), nil, deadlineMilli))
		})
		r.State, r.Result = idem.Completed, []byte(result)
	}
	s.commit()
	s.paid[key] = result
}

// pay completes n new operations.
func (s *server) pay(n int) {
	for range n {
		key := fmt.Sprint("order:", len(s.paid))
		s.payWith(key, "result of "+key)
	}
}

func (s *server) checkpoint() {
	_, err := s.Snapshots.Start(cause.Growth)
	require.NoError(s.t, err)
	for !s.Snapshots.Step() {
	}
	require.NoError(s.t, s.Snapshots.Status().LastErr)
}

// withTwoFiles returns a running store. order:0 is in result file 1, order:1 in file 2, and order:2 in the log.
// Both checkpoints need both files, and the first segment of the log is gone.
func withTwoFiles(t *testing.T) *server {
	s := start(t, withResults)
	for range 2 {
		s.on("filler", func(tx *shard.Tx, k *shard.Key) {
			require.NoError(t, tx.Put(k, shard.Value{Bytes: make([]byte, 10<<10)}))
			tx.Delete(k)
		})
		s.commit()
	}
	for range 2 {
		s.pay(1)
		s.checkpoint()
	}
	s.checkpoint()
	s.pay(1)
	return s
}

func (s *server) store() *Store {
	return &Store{FS: s.fs, Dir: dataDir, NowMilli: s.Clock.NowMilli}
}

// backUp returns the results that the new generation must have.
func (s *server) backUp(d *Directory, o Options) (*Created, map[string]string) {
	s.t.Helper()
	made, err := d.Create(s.store(), o)
	require.NoError(s.t, err)
	require.NoError(s.t, made.NoteIn(s.fs, dataDir, nil))
	return made, maps.Clone(s.paid)
}

const unreadable = "UNREADABLE"

// results returns the results of all keys.
func (s *server) results(want map[string]string) map[string]string {
	got := map[string]string{}
	for key := range want {
		got[key] = s.result(key)
	}
	require.EqualValues(s.t, len(want), s.Store.DBStats(0).Keys)
	return got
}

func (s *server) result(key string) (result string) {
	defer func() {
		if recover() != nil { // this is how the store reports a record that it cannot read
			result = unreadable
		}
	}()
	s.on(key, func(tx *shard.Tx, k *shard.Key) {
		v, _ := tx.Get(k)
		r, _ := idem.Decode(v.Bytes)
		result = string(r.Result)
	})
	return result
}

func newDirectory() *Directory { return in(vfstest.NewMem()) }

func in(fs vfs.FS) *Directory { return &Directory{FS: fs, Path: destDir} }

// restored restores a generation, and starts a server on it.
func restored(t *testing.T, d *Directory, number int) *server {
	t.Helper()
	fs := vfstest.NewMem()
	_, err := d.Restore(RestoreOptions{FS: fs, Dir: dataDir, Generation: number})
	require.NoError(t, err)
	return startOn(t, fs, withResults)
}

func requireResults(t *testing.T, d *Directory, number int, want map[string]string) {
	t.Helper()
	s := restored(t, d, number)
	require.Equal(t, want, s.results(want))
	s.stop()
}

func checked(t *testing.T, d *Directory) (r *CheckReport, text string) {
	t.Helper()
	r, err := d.Check()
	require.NoError(t, err)
	var b strings.Builder
	require.NoError(t, r.WriteText(&b))
	return r, b.String()
}

// requireGood returns the numbers of the generations.
func requireGood(t *testing.T, d *Directory) (numbers []int) {
	t.Helper()
	r, text := checked(t, d)
	require.True(t, r.Good(), text)
	for _, g := range r.Generations {
		numbers = append(numbers, g.Number)
	}
	return numbers
}

func requireGoodStore(t *testing.T, fs vfs.FS) {
	t.Helper()
	r, err := tool.Check(&tool.Target{FS: fs, Path: dataDir, PlaceOf: func(key []byte, secrets *[4]uint64) uint64 { return uint64(shard.PlaceOf(key, secrets)) }})
	require.NoError(t, err)
	require.True(t, r.Good(), "%+v", r.Problems)
}

// requireNoLeftovers fails if d has a file that no generation needs.
func requireNoLeftovers(t *testing.T, d *Directory) {
	t.Helper()
	all, err := d.generations()
	require.NoError(t, err)
	require.Len(t, names(t, d.FS, destDir, generationsDir), len(all))
	needed, err := d.verifyAll(all)
	require.NoError(t, err)
	require.Len(t, names(t, d.FS, destDir, filesDir), len(needed))
}

func names(t *testing.T, fs vfs.FS, dir ...string) []string {
	t.Helper()
	all, err := datadir.List(fs, path.Join(dir...))
	require.NoError(t, err)
	return all
}

func write(t *testing.T, fs vfs.FS, name string, text []byte) {
	t.Helper()
	require.NoError(t, fs.MkdirAll(path.Dir(name)))
	_, err := writeVerified(fs, name, contentIn(text), &meter{})
	require.NoError(t, err)
}

// flip changes one bit of a file, counted from its end.
func flip(t *testing.T, fs vfs.FS, name string, beforeEnd int) {
	t.Helper()
	text, err := vfs.ReadSmall(fs, name, 1<<30)
	require.NoError(t, err)
	text[len(text)-beforeEnd] ^= 1
	write(t, fs, name, text)
}
