package sim

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// A random test has several rounds. Each ends with a restart: after an orderly stop, a kill or
// a power cut, between two steps or within one, and also during recovery. The checks are in
// world_test.go and client_test.go.

const (
	roundsPerSeed = 6
	stepsPerRound = 60
)

func TestRandom(t *testing.T) {
	for _, seed := range seeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			runRandom(t, seed, false)
		})
	}
}

// The same tests with new hash secrets at every start, as in real processes. The secrets are
// the same for the whole process, so these tests do not run in parallel.
func TestRandomSecrets(t *testing.T) {
	defer keyhash.Use(keyhash.FromSeed(hashSeed))
	for i, seed := range seeds(t) {
		if i%4 == 0 {
			keyhash.Use(keyhash.FromSeed(seed))
			runRandom(t, seed, true)
		}
	}
}

// A seed always gives exactly the same run. The trace has every command, reply, log line and
// crash.
func TestDeterminism(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= testsize.Of[uint64](3, 10); seed++ {
		first, second := runRandom(t, seed, false), runRandom(t, seed, false)
		if first != second {
			t.Fatalf("seed %d gave two runs", seed)
		}
	}
}

func runRandom(t *testing.T, seed uint64, newSecrets bool) uint64 {
	return runRandomWith(t, seed, &random{newSecrets: newSecrets})
}

func runRandomWith(t *testing.T, seed uint64, r *random) uint64 {
	total.seeds.Add(1)
	w := prepare(t, seed, options{})
	w.seed = seed
	r.world, r.gen = w, generator{rnd: w.rnd, gentle: seed%4 == 0, short: seed%5 == 0, large: seed%7 == 0}
	r.audited = seed%3 == 1
	if r.onDisk {
		r.gen.chooseLongKeys()
	}
	r.gen.tokens = func(key string) []string { return w.tokens[key] }
	r.choose()
	if err := w.open(); err != nil {
		w.fail("the first start: %v", err)
	}
	for range roundsPerSeed {
		r.round()
	}
	w.discard()
	w.prove()
	return w.trace.Sum64()
}

// prove runs the subcommand check on the files. No rule of IDEM or DEDUP may be broken.
func (w *world) prove() {
	w.t.Helper()
	target := filesOf(w.mem)
	if w.o.audited {
		target.Audit = auditFile
	}
	report, err := tool.Check(target)
	if err != nil {
		w.fail("check: %v", err)
	}
	if w.o.audited {
		w.proveAudit(report)
	}
	if (report.Idem == nil || report.Idem.Broken == 0) && (report.Dedup == nil || report.Dedup.Broken == 0) {
		return
	}
	var text strings.Builder
	_ = report.WriteText(&text) // writing to a strings.Builder cannot fail
	w.fail("check:\n%s", text.String())
}

func filesOf(mem *vfstest.Mem) *tool.Target {
	return &tool.Target{FS: mem, Path: dataDir, PlaceOf: func(key []byte, secrets *[4]uint64) uint64 {
		return uint64(shard.PlaceOf(key, secrets))
	}}
}

type random struct {
	*world
	gen        generator
	newSecrets bool // use new hash secrets at every start
	audited    bool // write an audit file
	onDisk     bool // most starts move completed records to disk
}

// choose selects the options for the next start.
func (r *random) choose() {
	policies := []journal.Policy{journal.Always, journal.Always, journal.Never}
	r.o = options{
		clients:      1 + r.rnd.IntN(4),
		shards:       1 << r.rnd.IntN(4),
		policy:       policies[r.rnd.IntN(len(policies))],
		segmentBytes: 8 << 10 << r.rnd.IntN(3),
		direct:       r.rnd.IntN(2) == 0,
	}
	r.o.memoryOnly = r.rnd.IntN(8) == 0 && !r.audited
	r.o.audited, r.o.onDisk = r.audited, r.onDisk && r.rnd.IntN(6) > 0
	if r.rnd.IntN(3) == 0 {
		r.o.rules = snapshotter.Rules{LogMinBytes: 4 << 10, LogGrowthPercent: 100}
	}
	r.note("options %+v", r.o)
}

// round runs steps until the server stops, and then starts it again.
func (r *random) round() {
	r.plan()
	for range stepsPerRound {
		if r.step(); r.eng.Err() != nil || r.halted() {
			r.again(crash(r.rnd.IntN(2)))
			return
		}
	}
	if r.rnd.IntN(3) > 0 {
		r.again(crash(r.rnd.IntN(2)))
		return
	}
	if err := r.stop(); err != nil {
		r.note("the stop failed: %v", err)
		r.again(crash(r.rnd.IntN(2)))
		return
	}
	r.again(kill)
}

// plan chooses whether and how the machine fails in this round.
func (r *random) plan() {
	switch r.rnd.IntN(8) {
	case 0, 1:
		n := r.rnd.IntN(120)
		r.note("the machine stops after %d operations", n)
		r.mayRefuse(r.audited)
		r.fs.HaltAfter(n)
	case 2, 3:
		r.fault()
	case 4:
		r.fillDisk()
	}
}

// fault makes one operation fail, once or always.
func (r *random) fault() {
	ops := []vfstest.Op{vfstest.OpWrite, vfstest.OpSync, vfstest.OpRename, vfstest.OpSyncDir, vfstest.OpCreate, vfstest.OpRemove, vfstest.OpTruncate, vfstest.OpOpen, vfstest.OpRead}
	errs := []error{syscall.EIO, syscall.EIO, syscall.ENOSPC}
	f := vfstest.Fault{Op: ops[r.rnd.IntN(len(ops))], Nth: 1 + r.rnd.IntN(40), Err: errs[r.rnd.IntN(len(errs))]}
	if f.Op == vfstest.OpWrite {
		f.ShortBytes = r.rnd.IntN(2000)
	}
	r.inject(f)
}

// fillDisk makes the disk full, or only the creation of files fail. This lasts until the round
// ends or there is space again.
func (r *random) fillDisk() {
	switch {
	case r.o.memoryOnly:
	case r.rnd.IntN(2) == 0:
		r.inject(vfstest.Fault{Op: vfstest.OpCreate, Nth: 1 + r.rnd.IntN(6), Err: syscall.ENOSPC, Sticky: true})
	default:
		r.note("the disk is full")
		total.faults.Add(1)
		r.faulty = true
		r.mayRefuse(true)
		r.fs.Full(true)
	}
}

func (r *random) inject(f vfstest.Fault) {
	r.note("fault %v in call %d of %x, after %d bytes", f.Err, f.Nth, f.Op, f.ShortBytes)
	total.faults.Add(1)
	r.faulty = true
	r.mayRefuse((f.Err == syscall.ENOSPC || r.audited) && !r.o.memoryOnly && r.eng != nil)
	r.fs.Inject(f)
}

// mayRefuse(true) says that the server may refuse writes from now on, because the disk is full
// or the audit file cannot be written.
func (r *random) mayRefuse(yes bool) {
	if yes {
		for r.settleAll(); slices.ContainsFunc(r.clients, (*client).waits) && r.eng.Err() == nil; r.settleAll() {
			r.source.AdvanceMilli(longestWaitMilli)
		}
		r.full = true
	}
}

// again starts the server again. The machine may crash several times during the recovery.
func (r *random) again(how crash) {
	r.crashed(how)
	r.choose()
	if r.newSecrets {
		keyhash.Use(keyhash.FromSeed(r.rnd.Uint64()))
	}
	if r.o.memoryOnly && how == kill {
		// Without a log, a start writes nothing. Data that only the kernel had would stay
		// unsynced, so a later power cut could still lose it. To avoid that, this is a power
		// cut too.
		how = power
		r.crashed(power)
	}
	r.elapse()
	r.damage()
	for tries := r.rnd.IntN(3); tries > 0; tries-- {
		n := r.rnd.IntN(40)
		r.fs.HaltAfter(n)
		err := r.open()
		if err == nil && !r.halted() {
			break
		}
		if err != nil && !r.halted() {
			r.fail("the server does not start again: %v", err)
		}
		next := crash(r.rnd.IntN(2))
		if r.o.memoryOnly {
			next = power
		}
		total.recoveryCrashes.Add(1)
		r.note("the machine stopped again, after %d operations of recovery", n)
		r.crashed(next)
		how = max(how, next)
	}
	r.fs.Clear()
	if r.eng == nil && r.rnd.IntN(4) == 0 {
		r.failingStart()
	}
	if r.eng == nil {
		r.recover(how)
	} else {
		r.checkRecovered(how)
	}
}

// failingStart starts the server while one operation fails. The start may succeed or return an
// error. In both cases nothing is lost, and the next start finds everything.
func (r *random) failingStart() {
	r.fault()
	if err := r.open(); err != nil {
		r.note("no start: %v", err)
	}
	r.fs.Clear()
	if r.eng != nil {
		r.commit() // create the next segment if it is missing
		r.stepAudit()
	}
}

// damage sometimes changes a byte in the newest snapshot, if the same state can be loaded
// without it: from the snapshot before it and the log, or from the whole log. This is
// impossible for a snapshot that was made without a log.
func (r *random) damage() {
	m, err := datadir.ReadManifest(r.mem, dataDir)
	if err != nil {
		r.fail("the manifest: %v", err)
	}
	if m == nil || m.LogID == 0 || r.o.memoryOnly || r.rnd.IntN(4) > 0 {
		return
	}
	switch len(m.Snapshots) {
	case 0:
		return
	case 1:
		if m.FirstSegment > 1 || r.logged < wholeLog {
			return
		}
	default:
		if r.logged < 2 {
			return
		}
	}
	if r.logged < wholeLog {
		r.logged = 1 // the damaged snapshot will be removed
	}
	name := path.Join(dataDir, datadir.SnapshotDir, m.Snapshots[0].Name())
	f, err := r.mem.Open(name)
	if err != nil {
		r.fail("a snapshot that the manifest names: %v", err)
	}
	defer f.Close()
	size, _ := f.Size()
	at, b := r.rnd.Int64N(size), []byte{0}
	_, _ = f.ReadAt(b, at)
	b[0] ^= byte(1 + r.rnd.IntN(255))
	_, _ = f.WriteAt(b, at)
	_ = f.Sync()
	total.damaged.Add(1)
	r.broken = name
	r.note("byte %d of %s is another", at, name)
}

// elapse changes the clocks while the server is down.
func (r *random) elapse() {
	switch r.rnd.IntN(4) {
	case 0:
		r.source.StepWallMilli(-r.rnd.Int64N(100_000))
	case 1:
		r.source.StepWallMilli(r.rnd.Int64N(5_000))
	case 2:
		r.source.AdvanceMilli(r.rnd.Int64N(5_000))
	}
}

func (r *random) step() {
	c := r.clients[r.rnd.IntN(len(r.clients))]
	switch n := r.rnd.IntN(24); {
	case r.onDisk && n < 4:
		r.operate(c)
	case n < 8:
		r.send(c, r.gen.next()...)
	case n < 9 && r.rnd.IntN(4) == 0:
		r.cover(c)
	case n < 9 && !r.full && r.rnd.IntN(2) == 0:
		r.script(c)
	case n < 9:
		r.transaction(c)
	case n < 12:
		for range 2 + r.rnd.IntN(6) {
			r.send(c, r.gen.next()...)
		}
	case n < 14:
		_ = r.settle(c) // round checks the error of the log
	case n < 15:
		r.settleAll()
	case n < 16:
		r.commit()
	case n < 21:
		r.background()
	default:
		r.tick()
	}
	r.collectAll()
}

// asksForSpace lists the commands that check for space while they run.
var asksForSpace = map[string]bool{"IDEM": true, "DEDUP": true, "ONCE": true, "LIMIT": true,
	"SETRANGE": true, "RENAME": true, "RENAMENX": true, "COPY": true, "MOVE": true,
	"SMOVE": true, "SPOP": true, "SINTERSTORE": true, "SUNIONSTORE": true, "SDIFFSTORE": true,
	"LMOVE": true, "LREM": true}

// script runs commands of c in a script.
func (r *random) script(c *client) {
	var queue [][]string
	for range 1 + r.rnd.IntN(5) {
		if args := r.gen.next(); args[0] != "KEYS" {
			queue = append(queue, args)
		}
	}
	r.send(c, scriptOf(queue)...)
}

// transaction queues commands of c and runs them. Other clients and the server continue in
// between.
func (r *random) transaction(c *client) {
	send := func(args ...string) {
		if other := r.clients[r.rnd.IntN(len(r.clients))]; other != c && r.rnd.IntN(3) == 0 {
			r.send(other, r.gen.next()...)
		}
		if r.rnd.IntN(6) == 0 {
			r.background()
		}
		r.send(c, args...)
	}
	if !r.full && r.rnd.IntN(2) == 0 { // on a full disk, the test does not know T of a WATCH
		keys := r.gen.keys()
		send(cat([]string{"WATCH"}, keys)...)
		if r.rnd.IntN(2) == 0 { // by chance alone, other clients almost never write a watched key
			r.send(r.clients[r.rnd.IntN(len(r.clients))], "SET", keys[0], r.gen.value())
		}
	}
	send("MULTI")
	for range 1 + r.rnd.IntN(5) {
		// The model would take KEYS in a transaction with a write for a change of the whole
		// database. Nor can it handle a single command that was refused for lack of space.
		if args := r.gen.next(); args[0] != "KEYS" && !(r.full && asksForSpace[args[0]]) {
			send(args...)
		}
	}
	send(r.gen.of("EXEC", "EXEC", "EXEC", "EXEC", "DISCARD"))
}

// background does something that the server does by itself.
func (r *random) background() {
	switch r.rnd.IntN(13) {
	case 0:
		r.expire()
	case 1:
		r.sync()
	case 2:
		r.cron()
	case 3:
		if r.rnd.IntN(4) == 0 {
			r.note("cancel: %t", r.eng.Snapshots.Cancel())
		}
	case 4:
		if r.full && r.rnd.IntN(3) == 0 {
			r.note("the disk has space again")
			r.fs.Clear()
			r.fs.Full(false)
		}
	case 5, 6:
		r.startSnapshot()
	case 7:
		r.stepAudit()
	case 8:
		if !r.gen.gentle && !r.full && r.eng.Err() == nil {
			r.evict()
		}
	default:
		r.stepSnapshot(1 + r.rnd.IntN(12))
	}
}

func (r *random) tick() {
	switch r.rnd.IntN(6) {
	case 0:
		r.source.StepWallMilli(r.rnd.Int64N(4000) - 2000)
	case 1:
		r.source.AdvanceMilli(r.rnd.Int64N(3000))
	default:
		r.source.AdvanceMilli(r.rnd.Int64N(100))
	}
	r.note("T %d", r.now()-startMilli)
}
