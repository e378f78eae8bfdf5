package httpidem

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
)

const (
	// maxBacklogBytes is the size of a backlog from which the middleware begins no more operations.
	maxBacklogBytes = 64 << 20
	// retryBytes is what a call in the backlog counts besides its response, mostly for its goroutine.
	retryBytes = 16 << 10
	// backgroundTime is how long a delayed command is expected, and the shortest time for which a
	// call is repeated.
	backgroundTime = time.Minute
	// oneTry limits a call that will be repeated, so that a dead connection does not use up the grace
	// period that owners get after an outage.
	oneTry = 5 * time.Second
)

var errBacklog = errors.New("httpidem: no operation begins while so many earlier ones wait for the store")

// backlog holds the calls to the store that are still repeated after their clients got an answer.
// It drops none of them: a repeat of the request would then wait for an owner that has ended, or
// would run the operation again. Its memory is bounded because a full backlog refuses new work.
type backlog struct {
	sizeBytes atomic.Int64
	lastErr   atomic.Pointer[error]
}

// admit returns an error if no operation may begin.
func (l *backlog) admit() error {
	if l.sizeBytes.Load() < maxBacklogBytes {
		return nil
	}
	return fmt.Errorf("%w: %w", errBacklog, unreached(*l.lastErr.Load()))
}

// add counts a call that has failed with err, until remove is called.
func (l *backlog) add(responseBytes int, err error) (remove func()) {
	sizeBytes := int64(responseBytes + retryBytes)
	l.lastErr.Store(&err)
	l.sizeBytes.Add(sizeBytes)
	return func() { l.sizeBytes.Add(-sizeBytes) }
}

// repeat calls try at least once a second, until another call cannot help or ctx ends.
func (l *backlog) repeat(ctx context.Context, timeout time.Duration, try func(context.Context) error) {
	for pause := firstPause; ; pause = longer(pause) {
		one, cancel := context.WithTimeout(ctx, max(timeout, oneTry))
		err := try(one)
		cancel()
		if !worthRepeating(err) {
			return
		}
		l.lastErr.Store(&err)
		if !sleep(ctx, pause) {
			return
		}
	}
}

func worthRepeating(err error) bool {
	lostForGood := errors.Is(err, ErrOwnershipLost) && !errors.Is(err, errRunsElsewhere)
	return err != nil && !lostForGood && !errors.Is(err, redis.ErrClosed) && !foreignRecord(err)
}

// foreignRecord reports whether the key holds something that this mode has not written.
func foreignRecord(err error) bool {
	return errors.Is(err, hapax.ErrBadRecord) || errors.Is(err, hapax.ErrWrongType)
}

// completer is the part of an attempt that stores its result.
type completer interface {
	complete(ctx context.Context, response []byte) error
}

// persist stores the result. It repeats this with the same bytes until the store confirms it, the
// ownership is lost, or ctx ends. Then it continues in the background. It calls done when it stops.
func (b begin) persist(ctx context.Context, c completer, response []byte, done func()) error {
	err := c.complete(ctx, response)
	for pause := firstPause; worthRepeating(err) && !errors.Is(err, ErrOwnershipLost) && sleep(ctx, pause); pause = longer(pause) {
		err = c.complete(ctx, response)
	}
	if worthRepeating(err) {
		b.persistInBackground(ctx, c, response, err, done)
	} else {
		done()
	}
	return err
}

// persistInBackground repeats a complete that has failed with err.
func (b begin) persistInBackground(ctx context.Context, c completer, response []byte, err error, done func()) {
	remove := b.backlog.add(len(response), err)
	go func() {
		defer done()
		defer remove()
		ctx, cancel := b.background(ctx)
		defer cancel()
		b.backlog.repeat(ctx, b.timeout, func(ctx context.Context) error { return c.complete(ctx, response) })
	}()
}

// background returns a context that lasts as long as the store can have the operation's record.
func (b begin) background(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), max(b.retention+b.lease, backgroundTime))
}

const (
	firstPause = 10 * time.Millisecond
	maxPause   = time.Second
)

func longer(pause time.Duration) time.Duration { return min(2*pause, maxPause) }

// sleep returns false if the context ends during the pause.
func sleep(ctx context.Context, pause time.Duration) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
