package operation

import (
	"cmp"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// MaxGrace is the default and longest grace period. It is long enough for an owner to give up one call that hangs, and
// to make another.
const MaxGrace = 10 * time.Second

// Patience is the gateway's Terms.Patience. It covers a failover or a restart, and the server's own grace period after it.
const Patience = 30 * time.Second

// Grace returns the grace period: how long claims must keep reaching the store after a lease has ended, before one of
// them may treat the owner as gone.
func (t *Terms) Grace() time.Duration {
	if t.NoGrace {
		return 0
	}
	return min(t.Lease, cmp.Or(t.GraceLimit, MaxGrace))
}

// GraceFallback remembers that a server is too old for GRACE. Its zero value is ready.
type GraceFallback struct {
	refusedAt atomic.Pointer[time.Time]
	warning   sync.Once
}

// Claim calls send with the grace of q, and with 0 if the server refuses that. It tries GRACE again
// each minute, because the server may have been upgraded.
func (f *GraceFallback) Claim(q *Request, send func(grace time.Duration) error) error {
	if at := f.refusedAt.Load(); q.Grace() > 0 && (at == nil || time.Since(*at) >= time.Minute) {
		err := send(q.Grace())
		if err == nil || !redis.HasErrorPrefix(err, "syntax error") && !redis.HasErrorPrefix(err, "wrong number of arguments") {
			return err
		}
		f.refusedAt.Store(new(time.Now()))
		f.warning.Do(func() {
			cmp.Or(q.Log, slog.Default()).Warn("hapax: the server is too old for DEDUP CLAIM with GRACE. " +
				"After a network outage that outlasts a lease, an operation can run twice. Upgrade the server")
		})
	}
	return send(0)
}
