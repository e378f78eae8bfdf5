//go:build integration

package pginbox

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// plan is a node of EXPLAIN ANALYZE.
type plan struct {
	Rows     float64 `json:"Actual Rows"`
	Filtered float64 `json:"Rows Removed by Filter"`
	Loops    float64 `json:"Actual Loops"`
	Plans    []plan
}

// mostRows returns how many rows the busiest node has read.
func (p plan) mostRows() float64 {
	most := (p.Rows + p.Filtered) * p.Loops
	for _, child := range p.Plans {
		most = max(most, child.mostRows())
	}
	return most
}

// backlog lets PostgreSQL explain each statement that the store runs on a large inbox. First the statistics are from
// before the backlog, and then they are new.
func backlog(t *testing.T, url string) {
	var explained []string
	const explain = "&session_preload_libraries=auto_explain&auto_explain.log_min_duration=0&auto_explain.log_analyze=on&auto_explain.log_level=notice&auto_explain.log_format=json"
	admin, s := connect(t, url, nil), connect(t, url+explain, func(_ *pgconn.PgConn, n *pgconn.Notice) { explained = append(explained, n.Message) })
	b, events := storetest.Open(t, s), testsize.Of(20_000, 1_500_000)
	admin.must(t, `ALTER TABLE hapax_inbox_events SET (autovacuum_enabled = off); ANALYZE`)
	// A third each is delivered, queued, and in one long line.
	admin.must(t, fmt.Sprintf(`INSERT INTO hapax_inbox_events (id, route, state, received, line, place, queue, due, request)
		SELECT md5(n::text)::bytea, '%s', CASE n %% 3 WHEN 0 THEN 'delivered' ELSE 'waiting' END, CASE WHEN n < 1500 THEN n ELSE 1e15 + n END,
			CASE n %% 3 WHEN 1 THEN '%s' ELSE '' END::bytea, CASE n %% 3 WHEN 1 THEN n ELSE 0 END, CASE n %% 2 WHEN 0 THEN 'new' ELSE 'retry' END || CASE WHEN n %% 5 > 0 THEN ':' || n %% 7 ELSE '' END,
			CASE WHEN n %% 3 = 2 OR n = 1 THEN n ELSE 0 END, 'x'
		FROM generate_series(1, %d) n`, b.Route, inbox.OrderOf("x"), events))
	for round := range 2 {
		id := fmt.Sprint(round, ":x")
		b.Put(id, fmt.Sprint(round))
		_, err := s.Add(t.Context(), b.Route, storetest.Event(id))
		require.NoError(t, err)
		together := newGateway(t, s, b.Route).group(fmt.Sprint("a", id), fmt.Sprint("b", id), id)
		require.Equal(t, []any{added, added, inbox.Waiting}, together())
		b.Entry(id)
		w := b.Worker("w")
		w.EraseDelivered = true
		taken := w.Take()
		require.Len(t, taken, w.Running)
		require.Contains(t, taken, fmt.Sprint(round), "its lane does not wait behind the backlog")
		for _, id := range taken {
			w.Report(id, inbox.Dead, 0)
		}
		w.Running, w.Reports[1].State = 0, inbox.Delivered
		w.Take()
		require.NoError(t, s.Apply(t.Context(), b.Route, inbox.Retry, inbox.Dead, taken...)[0])
		require.NoError(t, s.Apply(t.Context(), b.Route, inbox.Drop, inbox.Waiting, taken...)[0])
		for _, f := range []inbox.Filter{{}, {State: inbox.Dead}, {NewestFirst: true}, {Types: []string{"rare"}, Since: time.UnixMicro(1e15 + int64(events/2))}} {
			_, next, err := s.List(t.Context(), b.Route, f, "", 100)
			require.NoError(t, err)
			_, _, err = s.List(t.Context(), b.Route, f, next, 100)
			require.NoError(t, err)
		}
		_, err = s.Routes(t.Context())
		require.NoError(t, err)
		_, err = s.OpenLines(t.Context(), b.Route, []string{inbox.OrderOf("x"), inbox.OrderOf("y")})
		require.NoError(t, err)
		_, err = s.Tidy(t.Context(), b.Route, time.Since(time.UnixMicro(1e14)))
		require.NoError(t, err)
		require.Empty(t, b.IDs(inbox.Filter{State: inbox.Delivered, Before: time.UnixMicro(1e14)}, 100))
		admin.must(t, `ANALYZE`)
	}
	require.Greater(t, len(explained), 100)
	for _, text := range explained {
		var statement struct{ Plan plan }
		require.NoError(t, json.Unmarshal([]byte(text[strings.Index(text, "{"):]), &statement))
		require.LessOrEqual(t, statement.Plan.mostRows(), float64(len(inbox.States)*listStep), text)
	}
}
