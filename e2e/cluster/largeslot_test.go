package cluster

import (
	"fmt"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The slot is so large that a load estimates its index. Its keys come from batch runs, each with its own prefix, and the
// table of prefixes has too few places for all.
func TestALargeSlotIsWholeAndNoLargerAfterEachKindOfLoad(t *testing.T) {
	t.Parallel()
	const (
		runs, payouts = 130, 100
		eachKey       = `for i = 1, ARGV[1] do local key = KEYS[1] .. string.format('%%032x', i); %s end return 1`
		pay           = `redis.call('IDEM', key, 'BEGIN', 'f', 'me', 86400000); redis.call('IDEM', key, 'COMPLETE', 'f', 'me', key)`
		retry         = `local r = redis.call('IDEM', key, 'BEGIN', 'f', 'other', 1000); if r[#r] ~= key then return key end`
	)
	forEachKey := func(s *harness.Server, step string) {
		w := harness.Dial(t, s)
		for run := range runs {
			w.Send(harness.Encode("EVAL", fmt.Sprintf(eachKey, step), "1", fmt.Sprintf("hapax:{payout}:%d:", run), fmt.Sprint(payouts)))
			harness.WantEqual(t, "1", w.Reply().String())
		}
	}
	c := harness.NewClusterAt(t, harness.Loopback(t), harness.EveryRecordOnDisk...)
	first, second := c.Nodes[0], c.Nodes[1]
	first.Lead()
	forEachKey(first.Server, pay)
	first.SealResults(runs * payouts)
	first.DropLog()
	beforeBytes := harness.Dial(t, first.Server).InfoInt("used_memory")
	wantWhole := func(s *harness.Server) {
		t.Helper()
		if usedBytes := harness.Dial(t, s).InfoInt("used_memory"); usedBytes > beforeBytes*103/100 {
			t.Errorf("the store took %d bytes, and takes %d after the load", beforeBytes, usedBytes)
		}
		forEachKey(s, retry)
	}

	program, err := harness.ServerBinary()
	harness.WantEqual(t, nil, err)
	backup, restored, port := t.TempDir(), t.TempDir(), testserver.FreePort(t)
	harness.OutputOf(t, nil, program, "backup", first.Dir, backup)
	harness.OutputOf(t, nil, program, "restore", backup, "--dir", restored)
	s := harness.LaunchAt(t, port, restored, nil, nil, append([]string{"--port", port, "--dir", restored}, harness.EveryRecordOnDisk...))
	s.Ready()
	wantWhole(s)

	second.Wipe()
	second.Launch()
	second.AwaitKey("written")
	c.AwaitAll()
	second.Lead()
	wantWhole(second.Server)

	first.Kill()
	first.Launch()
	c.AwaitAll()
	first.Lead()
	wantWhole(first.Server)
}
