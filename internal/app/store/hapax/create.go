package hapaxstore

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/ops"
)

// createScript claims a free key and accepts the claim, in one atomic step. A transaction cannot do that, because
// ACCEPT needs the token from CLAIM. Its arguments are the retention and, if there is one, the result.
//
// A claim inherits the fingerprint of a released record. The lost attempt may have had another one, and its retry would
// then be told to use a new key. So the first claim only forgets that fingerprint. A script does not roll back, so it
// releases its claim if the server refuses the result.
const createScript = `
local function claim()
  return redis.call('dedup', KEYS[1], 'claim', 1, 'retain', ARGV[1])[2]
end
if redis.call('dedup', KEYS[1], 'info') then
  redis.call('dedup', KEYS[1], 'abandon', claim(), 'forget')
end
local token = claim()
local accept = {'dedup', KEYS[1], 'accept', token}
if ARGV[2] then
  accept[5], accept[6] = 'result', ARGV[2]
end
local reply = redis.pcall(unpack(accept))
if type(reply) == 'table' and reply.err then
  redis.pcall('dedup', KEYS[1], 'abandon', token)
end
return reply`

func (operations) CanCreate() bool { return true }

// create adds the script to a transaction that watches the key, and has found it free.
func (r *resolution) create(ctx context.Context, pipe redis.Pipeliner) *redis.Cmd {
	args := []any{ops.CreatedRetention.Milliseconds()}
	if r.Result != nil {
		args = append(args, r.Result)
	}
	return pipe.Eval(ctx, createScript, []string{r.Key}, args...)
}
