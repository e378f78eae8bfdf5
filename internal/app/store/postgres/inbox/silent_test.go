//go:build integration

package pginbox

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
)

const largeBytes = 100 << 10

// cutConn loses its network in the middle of the first large write. The server sees no end of the connection.
type cutConn struct {
	net.Conn
	until <-chan struct{}
}

func (c cutConn) Write(p []byte) (int, error) {
	if len(p) < largeBytes {
		return c.Conn.Write(p)
	}
	n, _ := c.Conn.Write(p[:len(p)/2])
	<-c.until
	return n, net.ErrClosed
}

// The gateway has the lock of a line, and has sent half of an event.
func aGatewayLosesItsNetwork(t *testing.T, url string) {
	s := connect(t, url, nil)
	b := storetest.Open(t, s)
	b.Put("a:x", "b:x")
	w := b.Worker("w")
	w.Take()
	bystander, err := s.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer bystander.Rollback()
	_, err = bystander.ExecContext(t.Context(), `SELECT pg_advisory_xact_lock(1, 2), count(*) FROM hapax_inbox_events`)
	require.NoError(t, err)

	config, err := pgx.ParseConfig(url)
	require.NoError(t, err)
	config.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		return cutConn{c, t.Context().Done()}, err
	}
	db := stdlib.OpenDB(*config)
	defer db.Close()
	e := storetest.Event("c:x")
	e.Body = make([]byte, largeBytes)
	go func() { _, _ = New(db).Add(t.Context(), b.Route, e) }()
	require.Eventually(t, func() (locked bool) {
		err := s.db.QueryRowContext(t.Context(), `SELECT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND classid::bigint = $1)`, int64(lockKey(b.Route))).Scan(&locked)
		return err == nil && locked
	}, time.Minute, time.Millisecond)

	s.silenceLimit = 200 * time.Millisecond
	turn := w.Report("a:x", inbox.Delivered, 0).Turn
	var work inbox.Work
	require.Eventually(t, func() bool {
		turn.Number++
		work, err = s.Exchange(t.Context(), b.Route, turn)
		return err == nil
	}, time.Minute, time.Millisecond)
	require.Equal(t, "b:x", work.Deliveries[0].ID)
	require.NoError(t, bystander.Commit(), "only the sessions of an inbox are ended")
}
