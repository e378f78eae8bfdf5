package hapaxstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/ops"
)

// threeKeysSlack is how much longer than its DEDUP record an operation with three keys keeps the others.
const threeKeysSlack = time.Hour

// resolution writes one decision in a transaction.
type resolution struct {
	*ops.Resolution
	first *record // before any transaction was sent
}

func (c operations) Resolve(ctx context.Context, decided *ops.Resolution) error {
	r := &resolution{Resolution: decided}
	return explain(r.Retry(ctx, c, func() error {
		err := c.Redis().Watch(ctx, func(tx *redis.Tx) error { return r.try(ctx, tx) }, r.Key)
		if err != nil {
			refresh(ctx, c.Redis())
		}
		return err
	}))
}

// try runs while tx watches the key. So a transaction that the network delays changes no later record.
func (r *resolution) try(ctx context.Context, tx *redis.Tx) error {
	o, err := look(ctx, tx, r.Key)
	if reached, err := r.Examine(o.Operation, err); reached || err != nil {
		return err
	}
	if err != nil { // Examine lets only a decision with Create go on without a record
		o.Key, o.State = r.Key, ops.Missing
	}
	r.first = cmp.Or(r.first, &o)
	err = r.write(ctx, tx, o)
	switch {
	case errors.Is(err, hapax.ErrUncertain):
		r.ReplyLost(o.Operation)
	case err != nil && !errors.Is(err, redis.TxFailedErr) && r.copies(o):
		if failed := r.undoCopy(ctx, tx); failed != nil {
			return fmt.Errorf("%w\nThe key %s may still hold your response, which show takes for the owner's: %v", err, ops.QuoteKey(o.responseKey()), failed)
		}
	}
	return err
}

// copies reports whether the response must also be stored under a key of its own, where older instances read it.
func (r *resolution) copies(o record) bool { return r.Happened && o.State.Open() && o.bound != "" }

// copyOf returns the value in which older instances expect this response.
func copyOf(o record, response []byte) string {
	return cmp.Or(o.fingerprint, o.bound) + string(response)
}

// undoCopy restores the copy as it was, unless the operation is done. A transaction does not roll back,
// so the server may have stored the copy and refused ACCEPT. The copy would then pass for the owner's.
func (r *resolution) undoCopy(ctx context.Context, tx *redis.Tx) error {
	if err := tx.Watch(ctx, r.Key).Err(); err != nil {
		return err
	}
	now, err := look(ctx, tx, r.Key)
	if err != nil || now.State == ops.Done || !bytes.Equal(now.Result, r.Result) || bytes.Equal(r.first.Result, r.Result) {
		return err
	}
	o, pipe := *r.first, tx.TxPipeline()
	if o.Result == nil {
		pipe.Do(ctx, "delex", o.responseKey(), "ifeq", copyOf(o, r.Result))
	} else {
		pipe.Do(ctx, "set", o.responseKey(), copyOf(o, o.Result), "ifeq", copyOf(o, r.Result), "keepttl")
	}
	_, err = pipe.Exec(ctx)
	return err
}

// write sends the transaction that ends o.
func (r *resolution) write(ctx context.Context, tx *redis.Tx, o record) error {
	pipe := tx.TxPipeline()
	if r.copies(o) {
		pipe.Set(ctx, o.responseKey(), copyOf(o, r.Result), o.retain+threeKeysSlack)
		pipe.Do(ctx, "pexpire", o.requestKey(), (o.retain + threeKeysSlack).Milliseconds(), "gt")
	}
	var result func() error
	switch on := hapax.On(pipe); {
	case r.Creates(o.Operation):
		result = r.create(ctx, pipe).Err
	case o.Mode == ops.Strict && r.Happened:
		result = on.IdemComplete(ctx, o.Key, o.fingerprint, o.owner, r.Result).Err
	case o.Mode == ops.Strict, r.Reopen: // the server keeps the greatest fence, so the next claim gets a greater one
		value, err := tx.Get(ctx, o.Key).Result()
		if errors.Is(err, redis.Nil) {
			return redis.TxFailedErr
		} else if err != nil {
			return err
		}
		result = pipe.Do(ctx, "delex", o.Key, "ifeq", value).Err
	case !r.Happened:
		result = on.DedupAbandon(ctx, o.Key, o.owner).Err
	case r.Result == nil, o.bound != "" && o.fingerprint == "": // the server may be too old for RESULT
		result = on.DedupAccept(ctx, o.Key, o.owner).Err
	default:
		result = on.DedupAcceptResult(ctx, o.Key, o.owner, r.Result).Err
	}
	commands, err := pipe.Exec(ctx)
	var answer redis.Error
	if err != nil && !errors.As(err, &answer) {
		return fmt.Errorf("%w: %w", hapax.ErrUncertain, err)
	}
	for _, command := range commands { // EXECABORT does not say why
		if err := command.Err(); err != nil && !redis.HasErrorPrefix(err, "EXECABORT") {
			return err
		}
	}
	return result()
}
