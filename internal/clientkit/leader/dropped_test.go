package leader

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// answering is a hook that takes the place of a node's server.
type answering func(send func() error) error

func (answering) DialHook(next redis.DialHook) redis.DialHook { return next }

func (answering) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (a answering) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return a(func() error { return next(ctx, cmd) }) }
}

// A minute after it has read the slots, go-redis closes each node that they lack, even if MOVED has just led to it.
// The clock is that of a synctest bubble, and no connection is made.
func TestADroppedNodeIsNoClosedClient(t *testing.T) {
	const known, named = ":1", ":2"
	for name, c := range map[string]struct {
		sentAfter time.Duration
		closed    bool
		want      error
	}{
		"the request is sent again": {sentAfter: time.Minute - patience/2},
		"too late to send it again": {want: errDropped},
		"the user has closed it":    {closed: true, want: redis.ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, dropped := t.Context(), time.Now().Add(time.Minute+time.Millisecond)
				rdb := redis.NewClusterClient(&redis.ClusterOptions{
					Addrs: []string{known}, MaxRedirects: 1, DisableRoutingPolicies: true,
					ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
						return []redis.ClusterSlot{{End: Slots - 1, Nodes: []redis.ClusterNode{{Addr: known}}}}, nil
					},
				})
				defer rdb.Close()
				defer time.Sleep(refreshLimit)
				rdb.OnNewNode(func(node *redis.Client) {
					node.AddHook(answering(func(send func() error) error {
						switch {
						case c.closed:
							return send()
						case node.Options().Addr == named:
							time.Sleep(time.Until(dropped))
							return send()
						case time.Now().Before(dropped):
							return errorReply("MOVED 7629 " + named)
						}
						return nil
					}))
				})
				reload(ctx, rdb)
				time.Sleep(c.sentAfter)
				if c.closed {
					require.NoError(t, rdb.Close())
				}

				err := Follow(ctx, rdb, "k", func() error { return rdb.Process(ctx, Once{redis.NewCmd(ctx, "get", "k")}) })
				require.Equal(t, c.want, err)
				require.Equal(t, c.want != nil, Unconnected(err), "an error must say that nothing was sent")
			})
		})
	}
}
