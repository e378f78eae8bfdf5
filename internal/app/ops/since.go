package ops

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/termtext"
)

// Since is the start of the period of a search that a person reads. Never select operations for a decision with it:
// its period may be wider than the person has meant, and include payments that were made.
type Since struct {
	Time   time.Time     // as the person has given it, or zero for all records
	IsDate bool          // the person has given no time of day and no zone
	Lag    time.Duration // how far the store's clock may have been behind ours at that time

	Informal string // what the person has typed, if only a search accepts it, such as "yesterday"
}

// Lagger is a Store with a clock of its own, which follows a forward step of the wall clock only slowly (I10).
type Lagger interface {
	// Lag returns how far that clock is behind ours at least, or 0 if that is unknown. Unless ended is set, the answer
	// is needed only if the store has open operations.
	Lag(ctx context.Context, ended bool) time.Duration
}

const (
	// leastLag is more than the clocks of healthy machines differ.
	leastLag = time.Second
	// catchUpDivisor is that of package clock: a server makes up for one second of lag in so many seconds.
	catchUpDivisor = 64
)

// WithLag returns s with the Lag of this store. ended says whether the search includes operations that have ended.
func (s Since) WithLag(ctx context.Context, c Store, ended bool) Since {
	if lagger, ok := c.(Lagger); ok && !s.Time.IsZero() {
		if lag := lagger.Lag(ctx, ended); lag >= leastLag {
			s.Lag = lag + leastLag + max(time.Since(s.Time), 0)/catchUpDivisor
		}
	}
	return s
}

// InStore returns the earliest time that the store may have given to an operation of the period.
func (s Since) InStore() time.Time { return s.Time.Add(-s.Lag) }

// Note tells a person how the period was read, or returns "" if that is obvious.
func (s Since) Note() string {
	var notes []string
	if s.Informal != "" {
		notes = append(notes, fmt.Sprintf("The start %q was read in UTC, as %s.", s.Informal, inUTC(s.Time)))
	} else if s.IsDate {
		notes = append(notes, "The date was read in UTC, as "+inUTC(s.Time)+".")
	}
	if s.Lag > 0 {
		notes = append(notes, fmt.Sprintf("The store's clock is behind this machine's, so the search began %s earlier. "+
			"It may show older operations, and times that are too early.", termtext.Span(s.Lag)))
	}
	return strings.Join(notes, " ")
}
