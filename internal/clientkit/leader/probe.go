package leader

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// probe sends the commands with which we test and close a client's connections. Many of them fail, some on purpose, and
// the user's circuit breaker must not count that. So a probe uses the client's pools, but neither its Limiter nor its
// hooks.
type probe struct {
	alone      redis.ProcessHook
	inPipeline redis.ProcessPipelineHook
}

func newProbe(client *redis.Client) *probe {
	twin := client.WithTimeout(client.Options().ReadTimeout) // it shares the pools, and has its own options and hooks
	twin.Options().Limiter = nil
	p := new(probe)
	twin.AddHook(p) // the last hook is handed go-redis's own functions
	return p
}

func (p *probe) ping(ctx context.Context) error { return p.alone(ctx, Once{redis.NewCmd(ctx, "ping")}) }

// DialHook is called by go-redis.
func (*probe) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessHook is called by go-redis.
func (p *probe) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	p.alone = next
	return next
}

// ProcessPipelineHook is called by go-redis, for pipelines and for transactions. Both use the same pool.
func (p *probe) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	if p.inPipeline == nil {
		p.inPipeline = next
	}
	return next
}
