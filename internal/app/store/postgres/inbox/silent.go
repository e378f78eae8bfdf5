package pginbox

import (
	"context"
	"time"

	"github.com/hapaxkv/hapax/internal/sqltable"
)

// markKey is the first number of a shared advisory lock that each transaction of an inbox takes. It tells them from all others.
const markKey = "1751216225"

const endSilentSQL = `
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE datname = current_database() AND usename = session_user AND wait_event IN ('ClientRead', 'ClientWrite')
	AND xact_start IS NOT NULL AND state_change < now() - $2::bigint * interval '1 millisecond'
	AND pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND granted AND objsubid = 2 AND classid::bigint IN (` + markKey + `, $1::bigint))`

// endSilentSessions frees the locks of a gateway that lost its network in the middle of a round trip. No timeout of
// PostgreSQL covers that: the session is neither idle, nor does it run a statement. TCP keepalives take two hours, and
// end at a proxy. So the other gateways end the session: when a turn has waited for a lock in vain, and now and then,
// because a lock may block only new events.
func (s *Store) endSilentSessions(ctx context.Context, route string, turnErr error) {
	blocked := sqltable.State(turnErr) == sqltable.LockNotAvailable
	now, last := time.Now().UnixMicro(), s.lookedMicro.Load()
	if !blocked && time.Duration(now-last).Abs()*time.Microsecond < s.silenceLimit/2 {
		return
	}
	s.lookedMicro.Store(now)
	_, _ = s.db.ExecContext(ctx, endSilentSQL, int64(lockKey(route)), s.silenceLimit.Milliseconds()) // a user without this permission can still deliver
}
