package lua

import (
	"strings"
	"testing"
)

// FuzzScripts checks that any text ends in a reply.
func FuzzScripts(f *testing.F) {
	for _, s := range oneLiners(f, "oneliners.txt") {
		f.Add(s.script)
	}
	f.Fuzz(func(t *testing.T, source string) {
		host := newTestHost()
		host.verdict = func(ticks int) Verdict {
			switch {
			case ticks > 20:
				return Kill
			case ticks%2 == 0:
				return Yield
			}
			return GoOn
		}
		m := New(host, Limits{MemoryBytes: 16 << 20, Depth: 20_000})
		got := eval(m, source, 3)
		if strings.Contains(got, "script engine failed") || !strings.HasSuffix(got, "\n") && m.job.err != ErrKilled {
			t.Errorf("%q", got)
		}
	})
}
