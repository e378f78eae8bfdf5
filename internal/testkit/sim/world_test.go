package sim

import (
	"errors"
	"fmt"
	"hash"
	"hash/fnv"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/engine/auditfile"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/server"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

const (
	dataDir   = "data"
	auditFile = "audit/audit.jsonl"
)

// wholeLog is more than the number of snapshots in a test. It means that the log still has its
// first record.
const wholeLog = 1 << 30

// options are the settings of a server. They may change at a restart.
type options struct {
	clients      int
	shards       int
	policy       journal.Policy
	segmentBytes int64
	direct       bool // wal.Options.DirectIO
	memoryOnly   bool // appendonly no
	audited      bool // there is an audit file in durable mode
	onDisk       bool // every completed record moves to disk
	rules        snapshotter.Rules
}

// world is a server with its clients, clock and disk. Everything runs in one goroutine and
// depends only on the seed.
type world struct {
	t      *testing.T
	o      options
	seed   uint64 // seed of a random test, 0 in others
	rnd    *rand.Rand
	mem    *vfstest.Mem
	fs     *vfstest.Faulty
	source *clock.Manual
	salt   uint64

	eng     *engine.Engine
	srv     *server.Server
	audit   *auditfile.Exporter // nil without an audit file
	clients []*client
	history history
	ledger  ledger
	secrets *secrets
	tokens  map[string][]string // tokens that clients got for each key
	drawn   *rand.ChaCha8       // source of new tokens

	// logged says from how many of the last snapshots the log can lead to the present state. It
	// is wholeLog until the log is off for the first time.
	logged int
	broken string // the snapshot that was damaged last
	began  int64  // number of the latest known snapshot
	floor  int    // the step at which that snapshot began
	faulty bool   // an operation may have failed since the last start
	full   bool   // the disk may be full, so writes may be refused
	lastT  int64  // the latest T
	events []string
	trace  hash.Hash64
}

// newWorld starts a server in an empty directory.
func newWorld(t *testing.T, seed uint64, o options) *world {
	w := prepare(t, seed, o)
	t.Cleanup(w.discard)
	if err := w.open(); err != nil {
		w.fail("the first start: %v", err)
	}
	return w
}

// directBlockBytes is the alignment of direct writes. A block has several sectors, so a crash
// can tear it.
const directBlockBytes = 2048

// prepare returns a world whose server is not started yet. The caller discards it. t.Cleanup
// would keep thousands of worlds in memory until the end of a test.
func prepare(t *testing.T, seed uint64, o options) *world {
	w := &world{
		t: t, o: o, rnd: rand.New(rand.NewPCG(seed, 0x73696d)), mem: vfstest.NewMem(),
		source: clock.NewManual(startMilli), history: newHistory(), ledger: newLedger(),
		secrets: newSecrets(), tokens: map[string][]string{}, drawn: rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16), byte(seed >> 24), 1}),
		logged: wholeLog, trace: fnv.New64a(),
	}
	w.mem.DirectBlockBytes = directBlockBytes
	w.fs = vfstest.NewFaulty(w.mem)
	return w
}

// note adds a line to the trace. Two runs with the same seed must have the same trace.
func (w *world) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.trace.Write([]byte(text))
	w.trace.Write([]byte{'\n'})
	w.events = append(w.events, text)
	if *showFlag {
		w.t.Log(text)
	}
}

// shownEvents is the number of trace lines that a failure prints.
const shownEvents = 60

// fail ends the test, and prints a command that repeats it.
func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	again := fmt.Sprintf("go test ./internal/testkit/sim -run '^%s$'", w.t.Name())
	if w.seed != 0 {
		name, _, _ := strings.Cut(w.t.Name(), "/")
		again = fmt.Sprintf("make sim SEED=%d RUN=%s", w.seed, name)
	}
	w.t.Fatalf("%s\n\nthe last events:\n%s\n\nrepeat with: %s",
		fmt.Sprintf(format, args...), strings.Join(w.events[max(0, len(w.events)-shownEvents):], "\n"), again)
}

// open starts engine and server on w.fs.
func (w *world) open() error {
	o := engine.Options{
		FS: soundResults{w.fs, w.mem}, Dir: dataDir, Log: !w.o.memoryOnly, SegmentBytes: w.o.segmentBytes, Policy: w.o.policy, DirectIO: w.o.direct,
		Shards: w.o.shards, Databases: databases, Clock: clock.New(w.source, nil),
		Logf:   func(format string, args ...any) { w.note("  log: "+format, args...) },
		Inline: true, Salt: w.nextSalt, LoadWorkers: 1, Rules: w.o.rules, Results: engine.ResultOptions{OnDisk: w.o.onDisk},
	}
	if w.audit = nil; w.o.audited {
		w.audit = newAudit(w.fs, w.note)
		o.Audit = w.audit
	}
	e, err := engine.Open(o)
	if err != nil {
		return err
	}
	if err := e.Recover(); err != nil {
		_ = e.Close() // return the first error
		return err
	}
	w.eng = e
	w.srv, err = server.New(server.Options{
		Tunables: session.Tunables{Fsync: w.o.policy}, Audit: w.audit,
		Tokens: func(b []byte) { _, _ = w.drawn.Read(b) }, // it cannot fail
		Seeds:  w.drawn.Uint64,
	}, e)
	if err != nil {
		w.fail("%v", err)
	}
	for i := range w.o.clients {
		w.clients = append(w.clients, &client{id: i, mem: w.srv.NewSession()})
	}
	if w.lastT = e.Clock.NowMilli(); w.o.memoryOnly {
		w.logged = 0
	}
	return nil
}

// nextSalt returns a number that identifies a log or segment. Each number is used once.
func (w *world) nextSalt() uint64 {
	w.salt++
	return w.salt * 0x9E3779B97F4A7C15
}

// discard drops the server after a crash.
func (w *world) discard() {
	if w.eng == nil {
		return
	}
	_ = w.eng.Close() // errors do not matter any more
	w.eng, w.srv, w.clients = nil, nil, nil
}

// now returns T, which never runs backwards (I10).
func (w *world) now() int64 {
	t := w.eng.Clock.NowMilli()
	if t < w.lastT {
		w.fail("T went back from %d to %d", w.lastT, t)
	}
	w.lastT = t
	return t
}

// halted reports whether the machine has stopped, see vfstest.Faulty.HaltAfter.
func (w *world) halted() bool {
	_, err := w.fs.List(dataDir)
	return errors.Is(err, vfstest.ErrHalted)
}

// crash is a way to end the server without an orderly stop.
type crash int

const (
	kill  crash = iota // SIGKILL: the kernel still has everything that was written
	power              // a power cut: what was not synced may be lost
)

// crashed ends the server. The disk has what this kind of crash leaves.
func (w *world) crashed(how crash) {
	w.note("crash %d", how)
	w.replaceDisk(how)
	w.discard()
}

func (w *world) replaceDisk(how crash) {
	if how == kill {
		total.kills.Add(1)
		w.mem = w.mem.Kill()
	} else {
		total.powerCuts.Add(1)
		w.mem = w.mem.Crash(w.rnd.Uint64())
		if w.history.power != w.history.kill {
			w.lost()
		}
	}
	if w.o.memoryOnly {
		w.lost()
	}
	w.fs, w.faulty, w.full = vfstest.NewFaulty(w.mem), false, false
	w.began = 0
	w.checkNamed()
}

// lost says that acknowledged writes may be lost.
func (w *world) lost() {
	w.ledger.lost()
	w.secrets.lost()
}

// checkNamed checks that all snapshots in the manifest exist and are complete. A start could do
// without some of them, but must never need to. Snapshots that the server has renamed after a
// read error are left out.
func (w *world) checkNamed() {
	w.t.Helper()
	m, err := datadir.ReadManifest(w.mem, dataDir)
	if err != nil {
		w.fail("after a crash: %v", err)
	}
	if m == nil {
		return
	}
	for _, s := range m.Snapshots {
		name := path.Join(dataDir, datadir.SnapshotDir, s.Name())
		if name == w.broken || w.exists(name+".bad") {
			continue
		}
		f, err := w.mem.Open(name)
		if err != nil {
			w.fail("the manifest names a snapshot that is missing after a crash: %v", err)
		}
		r, err := snapshot.Open(f, name)
		if err == nil {
			err = r.Load(nothing{}, snapshot.LoadOptions{})
		}
		if err != nil {
			w.fail("the manifest names a snapshot that is damaged: %v", err)
		}
		w.checkResults(r)
		_ = f.Close() // the file was only read
	}
}

func (w *world) exists(name string) bool {
	f, err := w.mem.Open(name)
	if err != nil {
		return false
	}
	_ = f.Close() // the file was only read
	return true
}

// nothing is a sink that discards the content of a snapshot.
type nothing struct{}

func (nothing) Entries([]op.Op) error                   { return nil }
func (nothing) Elements(*op.Op) error                   { return nil }
func (nothing) Library(*op.Op) error                    { return nil }
func (nothing) Slots(*op.Op) error                      { return nil }
func (nothing) Taken(journal.LSN, *op.Op) error         { return nil }
func (nothing) Pieces([]snapshot.Piece) error           { return nil }
func (nothing) Record(journal.LSN, int64, *op.Op) error { return nil }

// recover starts the server after a crash, and checks the store.
func (w *world) recover(how crash) {
	w.t.Helper()
	if err := w.open(); err != nil {
		w.fail("the server does not start again: %v", err)
	}
	w.checkRecovered(how)
}

// restart crashes the server and starts it again.
func (w *world) restart(how crash) {
	w.t.Helper()
	w.crashed(how)
	w.recover(how)
}

// stop stops the server in an orderly way.
func (w *world) stop() error {
	w.note("stop")
	w.settleAll()
	now := w.now()
	err := w.eng.Close()
	w.eng, w.srv, w.clients = nil, nil, nil
	if err == nil {
		total.restarts.Add(1)
		if w.o.memoryOnly {
			w.lost()
		} else {
			if w.faulty || w.halted() {
				now = 0 // T is in the manifest, which may not have been written
			}
			w.history.kill = promise{w.history.top(), max(w.history.kill.t, now)}
			w.history.power = w.history.kill
		}
	}
	return err
}

// checkRecovered checks that the store is in one of the states that the crash may leave.
func (w *world) checkRecovered(how crash) {
	w.t.Helper()
	h := &w.history
	must := h.kill
	if how == power {
		must = h.power
	}
	now := w.now()
	w.note("recovered at T %d; steps %d to %d allowed, T %d", now-startMilli, must.step, h.top(), must.t-startMilli)
	if err := w.eng.Store.Check(); err != nil {
		w.fail("the store is not sound: %v", err)
	}
	if now < must.t {
		w.fail("T is %d, but clients have already seen %d", now, must.t)
	}
	got := w.contents()
	var fits []step
	for i := must.step - h.first; i < len(h.steps); i++ {
		s := &h.steps[i]
		if s.t <= now && w.sameAlive(&s.state, &got, now) {
			if n := len(fits); n == 0 || !fits[n-1].state.equal(&s.state) {
				fits = append(fits, *s)
			}
		}
	}
	if len(fits) == 0 {
		w.fail("the recovered store is in none of the allowed states:\n%s", w.difference(&got, must.step, now))
	}
	if *showFlag {
		w.t.Logf("%d states fit, in the store:\n%s", len(fits), strings.Join(got.lines(0), "\n"))
	}
	if err := w.secrets.learnState(&fits[len(fits)-1].state, &got, now); err != nil {
		w.fail("the recovered store: %v\n%s", err, strings.Join(got.lines(now), "\n"))
	}
	h.restartAt(fits, must.t)
}

// contents returns the whole content of the store, including expired keys.
func (w *world) contents() state {
	var out state
	tx := w.eng.Store.NewTx()
	for db := range databases {
		out[db] = map[string]entry{}
		for cursor := uint64(0); ; {
			tx.Begin(0, db) // at T 0, no key has expired
			cursor = tx.Scan(cursor, 1000, func(key []byte, v shard.Value) {
				out[db][string(key)] = entry{bytesOf(tx, key, v), v.DeadlineMilli, kinds[v.Type], v.Raw}
			})
			tx.End()
			if cursor == 0 {
				break
			}
		}
		for name, e := range out[db] {
			if e.kind != aString {
				e.value = contentsOf(tx, db, name, e.kind)
				out[db][name] = e
			}
		}
	}
	return out
}

var kinds = map[shard.Type]string{shard.String: aString, shard.Hash: aHash, shard.Set: aSet, shard.List: aList, shard.SortedSet: aSortedSet, shard.Stream: aStream}

// contentsOf returns the elements of a collection in the store, packed as in the model.
func contentsOf(tx *shard.Tx, db int, name, kind string) string {
	k := shard.MakeKey([]byte(name))
	tx.Begin(0, db)
	tx.LockKeys([]shard.Key{k})
	defer tx.End()
	v, _ := tx.Peek(&k)
	var c shard.Collection
	if err := tx.PeekCollection(&k, v.Type, &c); err != nil {
		panic(err) // it has the type that Peek has returned
	}
	if kind == aStream {
		return packStream(&c)
	}
	m := elements{}
	var inOrder strings.Builder
	if kind == aHash {
		var all op.Elements
		var x op.Element
		for c.AppendTo(&all); len(all.Bytes) > 0; {
			all.Bytes, _ = op.NextField(all.Bytes, &x)
			m[string(x.Name)] = until(string(x.Value), x.DeadlineMilli)
		}
		return m.pack(kind)
	}
	for name, value := range c.All() {
		switch kind {
		case aSortedSet:
			inOrder.WriteString(bulk(string(name)) + bulk(formatScore(c.ScoreIn(value))))
		case aList:
			inOrder.WriteString(bulk(string(name)))
		default:
			m[string(name)] = string(value)
		}
	}
	return inOrder.String() + m.pack(kind)
}

// sameAlive compares the keys that are live at now.
func (w *world) sameAlive(a, b *state, now int64) bool {
	for db := range a {
		n := 0
		for name, e := range a[db] {
			e, live, _ := e.at(now)
			if !live {
				continue
			}
			other, there := b[db][name]
			if !there {
				return false
			}
			if other, there, _ = other.at(now); !there {
				return false
			}
			if _, same := w.secrets.sameEntry(e, other); !same {
				return false
			}
			n++
		}
		for _, e := range b[db] {
			if _, live, _ := e.at(now); live {
				n--
			}
		}
		if n != 0 {
			return false
		}
	}
	return true
}

// difference lists the differences between the store and the first and last state that are
// allowed.
func (w *world) difference(got *state, must int, now int64) string {
	h := &w.history
	found := got.lines(now)
	var b strings.Builder
	show := func(name string, s *state) {
		want := s.lines(now)
		fmt.Fprintf(&b, "compared with %s:\n", name)
		for _, l := range want {
			if !slices.Contains(found, l) {
				fmt.Fprintf(&b, "  missing %s\n", l)
			}
		}
		for _, l := range found {
			if !slices.Contains(want, l) {
				fmt.Fprintf(&b, "  extra   %s\n", l)
			}
		}
	}
	show(fmt.Sprintf("step %d, the first allowed state", must), &h.steps[must-h.first].state)
	show(fmt.Sprintf("step %d, the last allowed state", h.top()), &h.steps[len(h.steps)-1].state)
	return b.String()
}

// copyOfClock returns a new clock with the same time. Without a server, only the wall clock
// matters.
func copyOfClock(c *clock.Manual) *clock.Manual { return clock.NewManual(c.WallMilli()) }
