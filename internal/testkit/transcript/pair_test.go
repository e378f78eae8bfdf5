package transcript

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// clockToleranceMilli is how much two deadlines may differ if each server computed one with
// its own clock. The generated times differ by more than that.
const clockToleranceMilli = 20_000

// alike compares two replies, but ignores what the servers may choose freely.
func alike(args []string, a, b Reply) bool {
	tolerance := int64(0)
	switch strings.ToUpper(args[0]) {
	case "KEYS", "HGETALL", "HKEYS", "HVALS", "SMEMBERS", "SINTER", "SUNION", "SDIFF", "SPOP", "SRANDMEMBER":
		sortReplies(a.Items)
		sortReplies(b.Items)
	case "SCAN", "HSCAN", "SSCAN":
		if len(a.Items) == 2 && len(b.Items) == 2 {
			sortReplies(a.Items[1].Items)
			sortReplies(b.Items[1].Items)
		}
	case "XPENDING":
		for _, items := range [][]Reply{a.Items, b.Items} {
			for i := range items {
				if len(items[i].Items) == 4 {
					items[i].Items[2].Int = 0 // milliseconds since the last delivery
				}
			}
		}
	case "XINFO":
		for _, items := range [][]Reply{a.Items, b.Items} {
			for i := range items {
				if group := items[i].Items; len(group) == 12 {
					// redis-server 7.0 creates consumers later, and makes more mistakes in entries-read and lag.
					group[3], group[9], group[11] = Reply{}, Reply{}, Reply{}
				}
			}
		}
	case "XGROUP":
		if strings.EqualFold(args[1], "CREATECONSUMER") { // redis-server 7.0 does not create it earlier, if it got nothing
			return a.Type == b.Type
		}
	case "PTTL", "PEXPIRETIME":
		tolerance = clockToleranceMilli
	case "TTL", "EXPIRETIME":
		tolerance = clockToleranceMilli / 1000
	}
	if tolerance > 0 && a.Type == ':' && b.Type == ':' && a.Int > 0 && b.Int > 0 {
		return max(a.Int, b.Int)-min(a.Int, b.Int) <= tolerance
	}
	return a.Type == b.Type && a.String() == b.String() && slices.Equal(a.Text, b.Text)
}

func sortReplies(r []Reply) {
	slices.SortFunc(r, func(a, b Reply) int { return strings.Compare(string(a.Text), string(b.Text)) })
}

// TestDifferentialSees checks that the comparison can fail.
func TestDifferentialSees(t *testing.T) {
	f := func(cmd, a, b string, want bool) {
		t.Helper()
		require.Equal(t, want, alike([]string{cmd}, readOne(t, a), readOne(t, b)))
	}
	f("GET", "$1\r\na\r\n", "$1\r\na\r\n", true)
	f("GET", "$1\r\na\r\n", "+a\r\n", false)
	f("GET", "$-1\r\n", "*-1\r\n", false)
	f("GET", ":1\r\n", ":2\r\n", false)
	f("TTL", ":1000\r\n", ":999\r\n", true)
	f("TTL", ":-1\r\n", ":-2\r\n", false)
	f("TTL", ":1000\r\n", ":1040\r\n", false)
	f("KEYS", "*2\r\n$1\r\na\r\n$1\r\nb\r\n", "*2\r\n$1\r\nb\r\n$1\r\na\r\n", true)
	f("MGET", "*2\r\n$1\r\na\r\n$1\r\nb\r\n", "*2\r\n$1\r\nb\r\n$1\r\na\r\n", false)
	f("KEYS", "*1\r\n$1\r\na\r\n", "*2\r\n$1\r\nb\r\n$1\r\na\r\n", false)
}
