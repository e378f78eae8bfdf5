package server

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/engine/cause"
)

// INFO tells how old the oldest pending operation and claim are. Neither a read nor a restart
// changes that.
func TestOldestPending(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	source := l.clock
	m := l.session()
	after := func(milli int64, idem, dedup string) {
		t.Helper()
		source.AdvanceMilli(milli)
		m.Tick()
		found := regexp.MustCompile(`idem_oldest_pending_msec:(\d+)\r\ndedup_oldest_claimed_msec:(\d+)\r\n`).FindStringSubmatch(m.do("INFO", "hapax"))
		require.Equal(t, []string{idem, dedup}, found[1:])
	}
	after(0, "0", "0")
	m.do("IDEM", "operation", "BEGIN", "f", "o", "600000")
	m.do("DEDUP", "message", "CLAIM", "1000")
	after(5000, "5000", "5000")
	m.do("IDEM", "later", "BEGIN", "f", "o", "600000")
	after(90_000, "95000", "95000")

	l = l.reopened(func(s *setup) { s.source = source })
	m = l.session()
	after(0, "95000", "95000")
	m.do("GET", "operation")
	after(7000, "102000", "102000")
	m.do("IDEM", "operation", "COMPLETE", "f", "o", "result")
	m.do("IDEM", "later", "COMPLETE", "f", "o", "result")
	after(100, "0", "102100")
	m.do("DEL", "message")
	after(100, "0", "0")
}

// INFO tells when the first unknown outcome is forgotten. A claim whose lease runs does not count.
func TestTimeUntilAnUnknownOutcomeIsForgotten(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	m := l.session()
	after := func(milli int64, want string) {
		t.Helper()
		l.clock.AdvanceMilli(milli)
		m.Tick()
		require.Regexp(t, want, m.do("INFO", "hapax"))
	}
	m.do("DEDUP", "running", "CLAIM", "60000", "HOLD", "RETAIN", "1000")
	m.do("DEDUP", "first", "CLAIM", "1000", "HOLD", "RETAIN", "100000")
	m.do("DEDUP", "second", "CLAIM", "1000", "HOLD", "RETAIN", "200000")
	after(0, `dedup_unknown_claims:0\r\ndedup_unknown_min_ttl_msec:-1\r`)
	after(2000, `dedup_unknown_claims:2\r\ndedup_unknown_min_ttl_msec:99\d{3}\r`)
	m.do("DEL", "first")
	after(1000, `dedup_unknown_claims:1\r\ndedup_unknown_min_ttl_msec:198\d{3}\r`)
	after(200_000, `dedup_unknown_claims:0\r\ndedup_unknown_min_ttl_msec:-1\r`)
}

// A pending operation keeps its age in a snapshot, which has no other key for that.
func TestAgeSurvivesASnapshot(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	source := l.clock
	m := l.session()
	m.do("IDEM", "operation", "BEGIN", "f", "o", "600000")
	source.AdvanceMilli(90_000)
	m.Tick()
	_, err := l.eng.Snapshots.Start(cause.Rule)
	require.NoError(t, err)
	require.Eventually(t, func() bool { return l.eng.Snapshots.Status().LastGood == 1 }, time.Minute, time.Millisecond)

	l = l.reopened(func(s *setup) { s.source = source })
	m = l.session()
	require.Contains(t, m.do("IDEM", "operation", "INFO"), "age_ms\r\n:90000\r\n")
	require.Equal(t, ":1\r\n", m.do("DBSIZE"))
	require.EqualValues(t, 1, l.eng.Snapshots.Status().LastKeys)
}

func TestTheFieldsThatRedis74HasAddedToInfo(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	m, subscriber, watcher := l.session(), l.session(), l.session()
	want := func(lines ...string) {
		t.Helper()
		for _, line := range lines {
			require.Contains(t, m.do("INFO"), "\r\n"+line+"\r\n")
		}
	}
	subscriber.do("SUBSCRIBE", "a", "b")
	watcher.do("WATCH", "a", "b")
	for i := range 503 {
		m.do("EVAL", fmt.Sprint("return ", i), "0")
	}
	want("pubsub_clients:1", "watching_clients:1", "total_watched_keys:2", "evicted_scripts:3",
		"client_query_buffer_limit_disconnections:0", "client_output_buffer_limit_disconnections:0")
	subscriber.do("UNSUBSCRIBE")
	watcher.do("UNWATCH")
	watcher.do("UNWATCH")
	m.do("CONFIG", "RESETSTAT")
	want("pubsub_clients:0", "watching_clients:0", "evicted_scripts:0")
}
