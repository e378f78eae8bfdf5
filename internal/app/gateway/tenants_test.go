//go:build integration

package gateway

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// countingConn counts the keys of inboxes in the requests to the store.
type countingConn struct {
	net.Conn
	keys *atomic.Int64
}

func (c countingConn) Write(p []byte) (int, error) {
	c.keys.Add(int64(bytes.Count(p, []byte("hapax-inbox:"))))
	return c.Conn.Write(p)
}

func TestMoreIdleRoutesCauseNoMorePolls(t *testing.T) {
	withFleet(t, func(f *fleet) {
		var keys atomic.Int64
		dial := f.options.Dialer
		f.options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := dial(ctx, network, addr)
			return countingConn{c, &keys}, err
		}
		var routes, sent []string
		var polls []int64
		for _, tenants := range []int{40, 120} {
			for len(routes) < tenants {
				routes = append(routes, f.inbox(fmt.Sprintf("/t/%d, service: shop", len(routes)), "secret"))
			}
			g := f.start(routes...)
			time.Sleep(2100 * time.Millisecond)
			keys.Store(0)
			time.Sleep(2 * time.Second)
			polls = append(polls, keys.Load())

			paused := []string{"/t/0", "/t/1", "/t/2", "/t/3", "/t/4"}
			f.setPaused(true, paused...)
			for _, route := range paused {
				g.event(route, fmt.Sprint(route, "-", tenants), "secret")
				sent = append(sent, fmt.Sprint(route, "-", tenants))
			}
			time.Sleep(time.Second)
			f.setPaused(false, paused...) // only a poll can notice this
			f.ranOnce(sent...)
			g.stop()
		}
		require.NotZero(f, polls[0])
		require.Equal(f, polls[0], polls[1])
	})
}
