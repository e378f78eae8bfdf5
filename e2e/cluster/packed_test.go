package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/testkit/testkeys"
)

// payments are records of IDEM and DEDUP under keys of every form. Each seventh key stays unused.
const payments = 4 * testkeys.AllForms

const storedPayments = int64(payments - payments/7)

// askForEachPayment sends one pipeline, with a command for each key.
func askForEachPayment(w *harness.Wire, command func(n int, key string) []string) (replies []string) {
	var requests []byte
	for n := range payments {
		requests = append(requests, harness.Encode(command(n, testkeys.Nth(n))...)...)
	}
	w.Send(requests)
	for range payments {
		replies = append(replies, w.Reply().String())
	}
	return replies
}

func storePaymentsAs(w *harness.Wire, spelling func(key string) string) {
	const (
		idem  = `redis.call('IDEM', KEYS[1], 'BEGIN', 'f', 'me', ARGV[1]); return redis.call('IDEM', KEYS[1], 'COMPLETE', 'f', 'me', ARGV[2])`
		dedup = `return redis.call('DEDUP', KEYS[1], 'ACCEPT', redis.call('DEDUP', KEYS[1], 'CLAIM', 60000, 'RETAIN', ARGV[1])[2], 'RESULT', ARGV[2])`
	)
	replies := askForEachPayment(w, func(n int, key string) []string {
		if n%7 == 0 {
			return []string{"EVAL", "return 1", "0"}
		}
		return []string{"EVAL", []string{idem, dedup}[n%2], "1", spelling(key), fmt.Sprint(testkeys.RetentionMilli(n)), "result of " + key}
	})
	harness.WantEqual(w.T, strings.Repeat("1", payments), strings.Join(replies, ""))
}

func sealPayments(t *testing.T, s *harness.Server) {
	t.Helper()
	(&harness.ClusterNode{Server: s, C: &harness.Cluster{T: t}}).SealResults(storedPayments)
}

// sizes is what a group says about its keys.
type sizes struct {
	slotmap.Report
	entryBytes int64
}

func sizesOf(c *harness.Cluster) sizes {
	return sizes{c.Report(), harness.Dial(c.T, c.Leader().Server).InfoInt("memory_entry_bytes")}
}

// wantUnpackedReport checks that packing saves memory, and that the report of the group does not show it.
func wantUnpackedReport(t *testing.T, plain, packed sizes) {
	t.Helper()
	savedBytes := plain.entryBytes - packed.entryBytes
	if savedBytes < 15*storedPayments {
		t.Fatalf("packing saves only %d bytes", savedBytes)
	}
	if max(plain.SizeBytes-packed.SizeBytes, plain.MemoryBytes-packed.MemoryBytes) > savedBytes/4 {
		t.Errorf("the report has a size of %d bytes and memory of %d, and without packing %d and %d",
			packed.SizeBytes, packed.MemoryBytes, plain.SizeBytes, plain.MemoryBytes)
	}
}

// hapax cluster plans its moves with these reports. A key with an x among its last digits is not packed.
func TestAGroupReportsItsKeysUnpacked(t *testing.T) {
	t.Parallel()
	sizesWith := func(spelling func(key string) string) sizes {
		c := harness.NewGroups(t, []int{1}, harness.EveryRecordOnDisk...).All[0]
		storePaymentsAs(harness.Dial(t, c.Leader().Server), spelling)
		sealPayments(t, c.Leader().Server)
		return sizesOf(c)
	}
	wantUnpackedReport(t, sizesWith(func(key string) string { return key[:len(key)-3] + "x" + key[len(key)-2:] }), sizesWith(strings.Clone))
}
