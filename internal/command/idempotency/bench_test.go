package idempotency

import (
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

// BenchmarkCommands runs one command at a time without a server and without a log file. It
// measures the lookup of command and keys, the lock, the handler and the log record.
func BenchmarkCommands(b *testing.B) {
	value := strings.Repeat("v", 100)
	for _, request := range []string{
		"GET s", "SET s " + value, "SET s " + value + " PX 100000", "INCR n", "INCRBYFLOAT f 0.1",
		"IDEM pending BEGIN f o 60000", "IDEM done BEGIN f o 60000", "ONCE once 60000", "LIMIT allowed 1000000000 60000",
		"DEDUP held CLAIM 60000", "DEDUP accepted CLAIM 60000",
	} {
		b.Run(strings.ReplaceAll(request, value, "v"), func(b *testing.B) {
			h := newHarness(b)
			h.Log.Keep = false
			for _, before := range []string{
				"SET s " + value, "SET n 1", "SET f 1", "ONCE once 60000", "IDEM pending BEGIN f o 60000",
				"IDEM done BEGIN f o 60000", "IDEM done COMPLETE f o " + value,
			} {
				h.Do(strings.Split(before, " ")...)
			}
			token, _ := claims(h, "accepted", "60000")
			h.Do("DEDUP", "accepted", "ACCEPT", token)
			claims(h, "held", "60000")
			var args [][]byte
			for arg := range strings.SplitSeq(request, " ") {
				args = append(args, []byte(arg))
			}
			b.ReportAllocs()
			for b.Loop() {
				h.Run(args)
			}
		})
	}
}

// BenchmarkDedupClaim claims a message whose last lease has just ended.
func BenchmarkDedupClaim(b *testing.B) {
	h := newHarness(b)
	h.Log.Keep = false
	claim := commandtest.Args("DEDUP", "message", "CLAIM", "1")
	b.ReportAllocs()
	for b.Loop() {
		h.Ctx.NowMilli++
		h.Run(claim)
	}
}
