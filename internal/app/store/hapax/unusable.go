package hapaxstore

import (
	"context"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// Each record begins with one of these, and then its version (docs/internals/format). The placeholder for a lost
// record has the version 0.
const idemMagic, dedupMagic = "\xf1ID", "\xf1DD"

// whyUnusable explains a key that exists, although neither IDEM nor DEDUP can read it. BADRECORD does not say why.
func whyUnusable(ctx context.Context, rdb redis.Cmdable, key string) error {
	const noExpiry = "has lost its expiry, as after PERSIST. Retries get an error, and searches omit it. " +
		"To repair it, send PEXPIRE with this key and the retention in milliseconds"
	value, why := rdb.Get(ctx, key).Val(), ""
	switch {
	case !strings.HasPrefix(value, idemMagic) && !strings.HasPrefix(value, dedupMagic):
		return fmt.Errorf("%w: the key %s holds something else than a record of IDEM or DEDUP", ops.ErrNotFound, ops.QuoteKey(key))
	case strings.HasPrefix(value[len(idemMagic):], "\x00"):
		why = "has ended, but its result was missing from a restore or a rescue. Retries get an error, and do not run"
	default:
		switch ttl, err := rdb.PTTL(ctx, key).Result(); {
		case err != nil: // the user may lack the permission
			why = "was edited, or it " + noExpiry
		case ttl == -1:
			why = noExpiry
		default:
			why = "was edited with a command such as APPEND. Retries get an error until it expires"
		}
	}
	return operation.Marked{Mark: ops.ErrUnusable, Err: fmt.Errorf("the record %s %s", ops.QuoteKey(key), why)}
}
