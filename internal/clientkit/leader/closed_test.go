package leader

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"net/http/httptest"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestAPoolOfClosedTLSConnectionsFailsOneRequest(t *testing.T) {
	const poolSize = 8
	withCertificate := httptest.NewTLSServer(nil)
	withCertificate.Close()
	for name, newClient := range map[string]func(*redis.UniversalOptions) redis.UniversalClient{
		"one node": redis.NewUniversalClient,
		"cluster": func(u *redis.UniversalOptions) redis.UniversalClient {
			o := u.Cluster()
			o.DisableRoutingPolicies = true
			o.ClusterSlots = func(context.Context) ([]redis.ClusterSlot, error) {
				return []redis.ClusterSlot{{End: Slots - 1, Nodes: []redis.ClusterNode{{Addr: u.Addrs[0]}}}}, nil
			}
			return redis.NewClusterClient(o)
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			listener, err := tls.Listen("tcp", "127.0.0.1:0", withCertificate.TLS)
			require.NoError(t, err)
			defer listener.Close()
			accepted := make(chan net.Conn, poolSize)
			go servePings(listener, accepted)
			rdb := newClient(&redis.UniversalOptions{
				Addrs: []string{listener.Addr().String()}, TLSConfig: &tls.Config{InsecureSkipVerify: true},
				PoolSize: poolSize, Protocol: 2, DisableIdentity: true, ReadTimeout: -1,
			})
			defer rdb.Close()
			node, err := Of(ctx, rdb, "k")
			require.NoError(t, err)
			var borrowed []*redis.Conn
			for i := range poolSize {
				borrowed = append(borrowed, node.(*redis.Client).Conn())
				require.NoError(t, borrowed[i].Ping(ctx).Err())
			}
			for _, conn := range borrowed {
				require.NoError(t, conn.Close()) // it returns to the pool
			}
			for range poolSize {
				require.NoError(t, (<-accepted).Close())
			}

			send := func() error { return node.Process(ctx, Once{redis.NewCmd(ctx, "ping")}) }
			require.Error(t, Follow(ctx, rdb, "k", send), "it may have run, so it is not sent again")
			require.NoError(t, Follow(ctx, rdb, "k", send))
		})
	}
}

// servePings takes each TLS record for one command.
func servePings(listener net.Listener, accepted chan<- net.Conn) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		accepted <- conn
		go func() {
			defer conn.Close()
			for command := make([]byte, 1<<10); ; {
				n, err := conn.Read(command)
				if err != nil {
					return
				}
				reply := "-ERR unknown command\r\n"
				if bytes.Contains(command[:n], []byte("ping")) {
					reply = "+PONG\r\n"
				}
				_, _ = conn.Write([]byte(reply))
			}
		}()
	}
}
