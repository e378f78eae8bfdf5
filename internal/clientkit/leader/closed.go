package leader

import (
	"context"
	"errors"
	"io"
	"net"

	"github.com/redis/go-redis/v9"
)

// wasClosed reports whether a command has failed because its connection had ended.
func wasClosed(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || ok && !op.Timeout() && !DialFailed(err)
}

// dropClosed sends PING on idle TLS connections to the node with this key, until one is not closed. go-redis checks only
// plain connections, so after a restart of the server, each connection in the pool would fail one more request.
func dropClosed(ctx context.Context, rdb redis.UniversalClient, key string) {
	node, _ := Of(ended, rdb, key) // after an error, there is no client
	client, ok := node.(*redis.Client)
	if !ok || client.Options().TLSConfig == nil {
		return
	}
	p := newProbe(client)
	for range client.PoolStats().IdleConns {
		if !wasClosed(p.ping(ctx)) {
			return
		}
	}
}
