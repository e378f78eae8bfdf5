package hapaxstore

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// maxBatches is how many batches are sent at a time: the next one arrives while the store syncs the last.
	maxBatches = 2
	// batchBytes fits into a socket's buffer. So a batch is sent whole, even while the store waits to write long replies.
	batchBytes = 64 << 10
	// batchedBytes is the longest command that may join a batch.
	batchedBytes = 8 << 10
)

// batcher is a go-redis hook that sends concurrent DEDUP commands as one pipeline, to save system calls.
// At most maxBatches goroutines send at a time, and other commands queue behind them. No command is sent twice.
//
// It is only for a store on a Unix socket. Over a network, a command would wait for the round trips of others.
type batcher struct {
	rdb *redis.Client

	mu      sync.Mutex
	senders int
	waiting []*batched
}

// batched is a command that waits for a sender.
type batched struct {
	ctx       context.Context
	cmd       redis.Cmder
	sizeBytes int
	taken     atomic.Bool // by a sender, or back by its caller
	done      chan struct{}
}

func (*batcher) DialHook(next redis.DialHook) redis.DialHook { return next }

func (*batcher) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (b *batcher) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		sizeBytes, ok := mayBatch(cmd.Args())
		if !ok {
			return next(ctx, cmd)
		}
		c := b.enqueue(ctx, cmd, sizeBytes)
		if c == nil {
			defer b.handOver()
			return next(ctx, cmd)
		}
		select {
		case <-c.done:
		case <-ctx.Done():
			if !c.taken.Swap(true) {
				return ctx.Err()
			}
			<-c.done
		}
		return cmd.Err()
	}
}

// mayBatch is true for a short DEDUP CLAIM or ACCEPT. A claim with WAIT would hold up the commands behind it.
func mayBatch(args []any) (sizeBytes int, ok bool) {
	if len(args) < 3 || args[0] != "dedup" || args[2] != "claim" && args[2] != "accept" {
		return 0, false
	}
	for _, arg := range args {
		sizeBytes += 32 // the header of an argument, and a number
		switch arg := arg.(type) {
		case []byte:
			sizeBytes += len(arg)
		case string:
			if arg == "wait" {
				return 0, false
			}
			sizeBytes += len(arg)
		}
	}
	return sizeBytes, sizeBytes <= batchedBytes
}

// enqueue queues the command. If a sender slot is free, it takes that and returns nil: the caller sends the command itself.
func (b *batcher) enqueue(ctx context.Context, cmd redis.Cmder, sizeBytes int) *batched {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.senders < maxBatches {
		b.senders++
		return nil
	}
	c := &batched{ctx: ctx, cmd: cmd, sizeBytes: sizeBytes, done: make(chan struct{})}
	b.waiting = append(b.waiting, c)
	return c
}

// handOver leaves the waiting commands to another goroutine, because a sender has its own request to finish.
func (b *batcher) handOver() {
	if batch := b.take(); batch != nil {
		go func() {
			for ; batch != nil; batch = b.take() {
				b.send(batch)
			}
		}()
	}
}

// take removes the next batch from the queue. If there is none, it frees the caller's sender slot and returns nil.
func (b *batcher) take() (batch []*batched) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for sizeBytes := 0; len(b.waiting) > 0 && sizeBytes < batchBytes; b.waiting = b.waiting[1:] {
		if c := b.waiting[0]; !c.taken.Swap(true) {
			batch, sizeBytes = append(batch, c), sizeBytes+c.sizeBytes
		}
		b.waiting[0] = nil
	}
	if batch == nil {
		b.senders--
	}
	return batch
}

// send uses the latest deadline in the batch. With the earliest, one command that is nearly out of time would fail them all.
func (b *batcher) send(batch []*batched) {
	ctx, pipe, last := context.Background(), b.rdb.Pipeline(), time.Time{}
	for _, c := range batch {
		_ = pipe.Process(c.ctx, c.cmd) // only queues it
		if deadline, _ := c.ctx.Deadline(); deadline.After(last) {
			last = deadline
		}
	}
	if !last.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, last)
		defer cancel()
	}
	_, err := pipe.Exec(ctx)
	// Each command has its own reply or error, unless the store has refused the connection.
	refused := err != nil && !slices.ContainsFunc(batch, func(c *batched) bool { return c.cmd.Err() != nil })
	for _, c := range batch {
		if refused {
			c.cmd.SetErr(err)
		}
		close(c.done)
	}
}
