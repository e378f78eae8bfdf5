package lua

import (
	"strings"
	"testing"
)

const hostileLimit = 32 << 20

func TestPcallDoesNotCatchAKill(t *testing.T) {
	host := newTestHost()
	host.verdict = func(int) Verdict { return Kill }
	m := New(host, DefaultLimits)
	if got := eval(m, "pcall(function() while true do end end) return 1", 2); !strings.HasPrefix(got, "-ERR Script killed by user") {
		t.Errorf("the script returns %q", got)
	}
}
