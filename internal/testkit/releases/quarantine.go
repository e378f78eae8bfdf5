package releases

import (
	"context"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
)

// Quarantines are the data directories of the set quarantine. Each has the completed operation "paid".
var Quarantines = []string{
	"restored",    // it has never started, so only RESTORED asks for the quarantine
	"resumed",     // the same, after restore --resume
	"repaired",    // it has never started since a repair has lost a record
	"in-log",      // its first start has logged the marker
	"in-snapshot", // only its snapshot has the marker, because a repair has caused it
	"ended",       // its operator has ended the quarantine, which RESTORED does not say yet
}

// AskQuarantine notes which operations the store of this directory allows, also after its operator has resumed it.
func (a Answers) AskQuarantine(ctx context.Context, rdb *redis.Client, dir string) {
	ask := func(when string) {
		for _, key := range []string{"paid", "new"} {
			reply, err := rdb.Do(ctx, "IDEM", key, "BEGIN", "f", when, values["DAY"]).Result()
			if err != nil {
				reply, _, _ = strings.Cut(err.Error(), " ") // the text after the code may get better
			}
			a.Note(fmt.Sprintf("%s operation %s %s", dir, key, when), reply)
		}
	}
	ask("at first")
	a.Note(dir+" resume", EndQuarantine(ctx, rdb) == nil)
	ask("at last")
}

// EndQuarantine sends the command of hapax ops resume. It fails if the store is not in quarantine.
func EndQuarantine(ctx context.Context, rdb *redis.Client) error {
	return rdb.FunctionDelete(ctx, "hapax:quarantine").Err()
}
