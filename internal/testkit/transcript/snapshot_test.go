package transcript

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/engine/cause"
)

// Snapshots must never change what a script sees. Each of these tests runs every script
// while snapshots are taken in steps between the commands. It compares the whole state with
// the state after a start from the disk.

// TestCrashBehindSnapshots cuts the power after every step, after a snapshot or during one,
// and continues with what the server recovered. So each start loads the result of many
// others: snapshots made after snapshots, with the log after the newest one or after the
// one before.
func TestCrashBehindSnapshots(t *testing.T) {
	forEachScript(t, func(t *testing.T, s *Script) {
		if s.NoCrash != "" {
			t.Skip("not with crashes: " + s.NoCrash)
		}
		for _, o := range under([]localOptions{{shards: 1}, {shards: 4, noLog: true}}) {
			t.Run(nameOf(&o), func(t *testing.T) {
				skipUnfit(t, s, &o)
				skipUnsampled(t)
				o.role = s.Role
				target := startMemory(t, o)
				seed := seedOf(t.Name())
				random := rand.New(rand.NewPCG(seed, 1))
				r := Runner{Target: target, Proto: protoOf(s), Crash: func() error {
					seed++
					target.stepSnapshots(random, 2)
					if o.noLog {
						target.finishSnapshot() // without a log, only the snapshot is on disk
					}
					// A start with another number of shards finds the same state.
					target.o.shards = 1 << random.IntN(5)
					return target.crash(seed)
				}}
				require.NoError(t, r.Run(s))
			})
		}
	})
}

// TestSnapshotsBetweenSteps takes one snapshot after the other, so slowly that each lasts
// for several commands. After every step, a second server starts with what a power cut
// would leave. The script continues on the first one.
func TestSnapshotsBetweenSteps(t *testing.T) {
	forEachScript(t, func(t *testing.T, s *Script) {
		for _, o := range under([]localOptions{{shards: 16}, {shards: 4, noLog: true}}) {
			t.Run(nameOf(&o), func(t *testing.T) {
				skipUnfit(t, s, &o)
				skipUnsampled(t)
				o.role = s.Role
				target := startMemory(t, o)
				seed := seedOf(t.Name())
				random := rand.New(rand.NewPCG(seed, 2))
				r := Runner{Target: target, Proto: protoOf(s), Between: func() error {
					seed++
					target.stepSnapshots(random, 0)
					if !o.noLog {
						return target.compare(target.fs.Crash(seed))
					}
					if random.IntN(4) > 0 {
						return nil
					}
					target.finishSnapshot()
					if target.eng.Snapshots.Status().Changes > 0 {
						// The running snapshot has an earlier state. A new one has the
						// present state.
						target.finishSnapshot()
					}
					return target.compare(target.fs.Crash(seed))
				}}
				require.NoError(t, r.Run(s))
				require.NotZero(t, target.eng.Snapshots.Status().Started)
			})
		}
	})
}

func skipUnfit(t *testing.T, s *Script, o *localOptions) {
	if s.Alone != "" {
		t.Skip("not beside snapshots: " + s.Alone)
	}
	if o.noLog && s.Log != "" {
		t.Skip("not with appendonly no: " + s.Log)
	}
}

func skipUnsampled(t *testing.T) {
	if !sampled(t, 4) {
		t.Skip("only with HAPAX_SIZE=full: snapshots and a start after each step take long")
	}
}

func nameOf(o *localOptions) string {
	if o.noLog {
		return fmt.Sprintf("shards%d/nolog", o.shards)
	}
	return fmt.Sprintf("shards%d", o.shards)
}

func protoOf(s *Script) int {
	if s.Resp != 0 {
		return s.Resp
	}
	return 3
}

// stepSnapshots advances the running snapshot by a few steps, or starts a new one. In one
// of wholeIn cases it finishes the snapshot; if wholeIn is 0, never.
func (m *memory) stepSnapshots(random *rand.Rand, wholeIn int) {
	m.t.Helper()
	m.startSnapshot()
	if wholeIn > 0 && random.IntN(wholeIn) == 0 {
		m.finishSnapshot()
		return
	}
	for range random.IntN(6) {
		if m.eng.Snapshots.Step() {
			m.requireGood()
			m.startSnapshot()
		}
	}
}

func (m *memory) startSnapshot() {
	if m.eng.Snapshots.Status().Running {
		return
	}
	// SAVE waits for a running snapshot that shortens the log.
	_, err := m.eng.Snapshots.Start(cause.Growth)
	require.NoError(m.t, err)
}

// finishSnapshot finishes the running snapshot, or takes a new one.
func (m *memory) finishSnapshot() {
	m.startSnapshot()
	for !m.eng.Snapshots.Step() {
	}
	m.requireGood()
}

func (m *memory) requireGood() {
	m.t.Helper()
	require.NoError(m.t, m.eng.Snapshots.Status().LastErr)
}

// compare starts a second server on fs. Its state must be the same.
func (m *memory) compare(fs *vfstest.Mem) error {
	other := &local{t: m.t, o: m.o, manual: m.manual}
	other.o.shards = 2
	e := other.openEngine(fs)
	defer e.Close()
	if err := sameState(m.dump(m.eng), m.dump(e)); err != nil {
		return err
	}
	return e.Store.Check()
}

// under returns only the first option under the race detector. These tests use one
// goroutine, and would take minutes there.
func under(all []localOptions) []localOptions {
	if raceEnabled {
		return all[:1]
	}
	return all
}
