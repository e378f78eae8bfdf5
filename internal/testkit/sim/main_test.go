package sim

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"sync/atomic"
	"testing"

	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

var (
	seedFlag  = flag.Uint64("seed", 0, "run this seed alone")
	seedsFlag = flag.Int("seeds", 0, "how many seeds the random tests run, 0 for the usual number")
	firstFlag = flag.Uint64("first", 0, "the first of them, 0 for HAPAX_SEED or else 1")
	wholeFlag = flag.Bool("whole", false, "crash at every pair of operations, not at a sample")
	showFlag  = flag.Bool("show", false, "print what happens, with -seed")
)

// hashSeed fixes the order of the keys, so that a seed gives the same run in every process.
const hashSeed = 1

func TestMain(m *testing.M) {
	flag.Parse()
	keyhash.Use(keyhash.FromSeed(hashSeed))
	code := m.Run()
	fmt.Println(total.String())
	os.Exit(code)
}

// total counts what all tests of the process have done.
var total counts

type counts struct {
	seeds, restarts, kills, powerCuts atomic.Int64
	recoveryCrashes                   atomic.Int64
	snapshots, damaged, faults        atomic.Int64
	run, acknowledged, refused        atomic.Int64
	onDisk                            atomic.Int64
	audited, compared                 atomic.Int64
}

func (c *counts) String() string {
	return fmt.Sprintf("sim: %d seeds, %d crash points (%d kills, %d power cuts, %d of them during recovery), "+
		"%d restarts in order, %d snapshots, %d of them damaged later, %d faults, %d commands run, %d acknowledged and checked, %d refused by a full disk, %d fences of DEDUP seen, %d lines of audit files, %d of them compared with the log, %d records found on disk",
		c.seeds.Load(), c.kills.Load()+c.powerCuts.Load(), c.kills.Load(), c.powerCuts.Load(), c.recoveryCrashes.Load(),
		c.restarts.Load(), c.snapshots.Load(), c.damaged.Load(), c.faults.Load(), c.run.Load(), c.acknowledged.Load(), c.refused.Load(), fencesSeen.Load(), c.audited.Load(), c.compared.Load(), c.onDisk.Load())
}

// seeds returns the seeds for the random tests.
func seeds(t *testing.T) []uint64 { return seedsOr(t, ordinarySeeds) }

func seedsOr(t *testing.T, ordinary int) []uint64 {
	if *seedFlag != 0 {
		return []uint64{*seedFlag}
	}
	var out []uint64
	first := cmp.Or(*firstFlag, testsize.Seed(t))
	for i := range uint64(cmp.Or(*seedsFlag, ordinary)) {
		out = append(out, first+i)
	}
	return out
}
