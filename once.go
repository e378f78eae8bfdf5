package hapax

import (
	"context"
	"time"
)

// Once sends ONCE. It returns true to the first caller, and false to all others until ttl has
// passed since the first call. Later calls do not extend this time. ttl is at most 366 days.
//
// After [ErrUncertain], the key may be set. A repeat then returns false, even if no caller has
// received true.
func (c *Client) Once(ctx context.Context, key string, ttl time.Duration) (first bool, err error) {
	return onceCmd(ctx, c.on, key, ttl).Result()
}

// Once adds the command of [Client.Once] to the pipeline.
func (p Pipe) Once(ctx context.Context, key string, ttl time.Duration) *Cmd[bool] {
	return onceCmd(ctx, p.on, key, ttl)
}

func onceCmd(ctx context.Context, on sender, key string, ttl time.Duration) *Cmd[bool] {
	ttlMilli, err := milliseconds("ttl", ttl)
	return run(ctx, on, parseOnce, err, "once", key, ttlMilli)
}

func parseOnce(reply any) (bool, error) { return parseBool("ONCE", reply) }
