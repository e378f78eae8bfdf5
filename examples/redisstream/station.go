package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/dedup"
)

const (
	stream = "orders"
	group  = "stations"
)

type station struct {
	name     string
	rdb      *redis.Client // holds the stream and the parcels
	consumer *dedup.Consumer
	lease    time.Duration
	work     time.Duration
	out      io.Writer

	cursor string // position of the search for orders that other stations have left
}

func (s *station) run(ctx context.Context) error {
	err := s.rdb.XGroupCreateMkStream(ctx, stream, group, "0").Err()
	if err != nil && !redis.HasErrorPrefix(err, "BUSYGROUP") { // the group already exists
		return err
	}
	s.cursor = "0"
	for ctx.Err() == nil {
		entries, err := s.next(ctx)
		if err != nil && ctx.Err() == nil {
			return err
		}
		for _, e := range entries {
			if err := s.handle(ctx, e); err != nil {
				return err
			}
		}
	}
	return nil
}

// next returns an order that another station received but did not finish within a lease,
// because it died or gave the order back. If there is none, it returns a new order.
func (s *station) next(ctx context.Context) ([]redis.XMessage, error) {
	left, cursor, err := s.rdb.XAutoClaim(ctx, &redis.XAutoClaimArgs{
		Stream: stream, Group: group, Consumer: s.name, MinIdle: s.lease, Start: s.cursor, Count: 1,
	}).Result()
	if err != nil {
		return nil, err
	}
	s.cursor = cursor
	if len(left) > 0 {
		return left, nil
	}
	fresh, err := s.rdb.XReadGroup(ctx, &redis.XReadGroupArgs{
		Streams: []string{stream, ">"}, Group: group, Consumer: s.name, Count: 1, Block: time.Second,
	}).Result()
	if errors.Is(err, redis.Nil) || err == nil && len(fresh) == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return fresh[0].Messages, nil
}

// handle packs an order and acknowledges its entry when the order is done. The key is made from
// the order's number and not from the entry's id: if a sender adds an order twice, there are
// two entries with different ids.
func (s *station) handle(ctx context.Context, e redis.XMessage) error {
	order, _ := e.Values["order"].(string)
	// Another group of this stream needs another Protocol. With the same key it would never run.
	key, err := dedup.Message{Protocol: stream, MessageID: order}.Key()
	if err != nil {
		fmt.Fprintf(s.out, "entry %s names no order\n", e.ID)
		return s.acknowledge(ctx, e)
	}
	outcome, err := s.consumer.Handle(ctx, key, audit.Record{}, func(ctx context.Context, claim dedup.Claim) error {
		return s.pack(ctx, order, claim.Fence)
	})
	if err != nil {
		fmt.Fprintf(s.out, "order %s: %v: %v\n", order, outcome, err)
	} else {
		fmt.Fprintf(s.out, "order %s: %v\n", order, outcome)
	}
	if !outcome.Done() {
		return nil
	}
	return s.acknowledge(ctx, e)
}

// acknowledge also works after the station was told to stop.
func (s *station) acknowledge(ctx context.Context, e redis.XMessage) error {
	return s.rdb.XAck(context.WithoutCancel(ctx), stream, group, e.ID).Err()
}

// label stores who has packed an order, unless a later holder of the order has already done so.
// In that case, this station was delayed for longer than its lease.
var label = redis.NewScript(`
local fence = redis.call('HGET', KEYS[1], 'fence')
if fence and tonumber(fence) > tonumber(ARGV[1]) then
	return 0
end
redis.call('HSET', KEYS[1], 'fence', ARGV[1], 'station', ARGV[2])
return 1`)

var errLate = errors.New("another station has packed it")

func (s *station) pack(ctx context.Context, order string, fence int64) error {
	fmt.Fprintf(s.out, "order %s: packing\n", order)
	select {
	case <-time.After(s.work):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	written, err := label.Run(ctx, s.rdb, []string{"parcel:" + order}, fence, s.name).Bool()
	if err == nil && !written {
		return errLate
	}
	return err
}
