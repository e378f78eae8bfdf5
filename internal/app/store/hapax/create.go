package hapaxstore

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/base/quarantine"
)

func (operations) CanCreate() bool { return true }

// create adds the script to a transaction that watches the key, and has found it free.
func (r *resolution) create(ctx context.Context, pipe redis.Pipeliner) *redis.Cmd {
	args := []any{ops.CreatedRetention.Milliseconds()}
	if r.Result != nil {
		args = append(args, r.Result)
	}
	return pipe.Eval(ctx, quarantine.CreateScript, []string{r.Key}, args...)
}
