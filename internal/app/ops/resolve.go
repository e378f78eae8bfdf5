package ops

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

const (
	leaderPatience = 3 * time.Second  // for a change of the leader
	lostPatience   = 10 * time.Second // to learn what became of a transaction
	resolvePause   = 100 * time.Millisecond

	// threeKeysSlack is how much longer than its DEDUP record an operation with three keys keeps the others.
	threeKeysSlack = time.Hour
)

// Resolve ends or reopens the operation with this key, if it still has the Version that the person has seen
// and d passes Check. The server's audit file names the user of c.
//
// If a reply is lost, Resolve looks at the record again and goes on from there. If the server stays
// away, the error is hapax.ErrUncertain. After any other error, nothing was changed.
func Resolve(ctx context.Context, c Store, key, version string, d Decision) error {
	return c.resolve(ctx, key, version, d)
}

func (c server) resolve(ctx context.Context, key, version string, d Decision) error {
	r := &resolution{Decision: d, key: key, version: version}
	findLeader := func() {
		if cluster, ok := c.Redis().(*redis.ClusterClient); ok {
			cluster.ReloadState(ctx)
		}
	}
	return r.repeat(ctx, findLeader, func() error {
		return c.Redis().Watch(ctx, func(tx *redis.Tx) error { return r.try(ctx, tx) }, key)
	})
}

// repeat calls try until it has a final answer, or the store has been away for too long.
func (r *resolution) repeat(ctx context.Context, afterFailure func(), try func() error) error {
	var firstFailure time.Time
	for patience := leaderPatience; ; {
		err := try()
		if err == nil || refusal(err) {
			return err
		}
		if firstFailure.IsZero() {
			firstFailure = time.Now()
		}
		if r.sent != nil {
			patience = lostPatience
		}
		if !passing(err) || time.Since(firstFailure) > patience || ctx.Err() != nil {
			return r.failed(err)
		}
		afterFailure()
		time.Sleep(resolvePause)
	}
}

// resolution is one call of Resolve.
type resolution struct {
	Decision
	key, version string
	sent         *Operation // the record for which a transaction was sent whose reply was lost
	first        *Operation // the record before any transaction was sent
}

// examine takes the result of a look at the record. The decision may be written if it returns false and no error.
func (r *resolution) examine(o Operation, err error) (reached bool, _ error) {
	gone := errors.Is(err, ErrNotFound)
	switch {
	case err != nil && !gone:
		return false, err
	case r.sent != nil && r.reached(o):
		return true, nil
	case gone:
		return false, fmt.Errorf("%w: it is gone", ErrChanged)
	case o.Version != r.version:
		return false, fmt.Errorf("%w: it is %s now", ErrChanged, o.State)
	}
	return false, r.Check(o)
}

// try runs while tx watches the key. So a transaction that the network delays changes no later record.
func (r *resolution) try(ctx context.Context, tx *redis.Tx) error {
	o, err := look(ctx, tx, r.key)
	if reached, err := r.examine(o, err); reached || err != nil {
		return err
	}
	r.first = cmp.Or(r.first, &o)
	switch err = r.write(ctx, tx, o); {
	case errors.Is(err, hapax.ErrUncertain):
		r.sent = &o
	case err != nil && !errors.Is(err, redis.TxFailedErr) && r.copies(o):
		if failed := r.undoCopy(ctx, tx); failed != nil {
			return fmt.Errorf("%w\nThe key %s may still hold your response, which show takes for the owner's: %v", err, QuoteKey(o.responseKey()), failed)
		}
	}
	return err
}

// copies reports whether the response must also be stored for older instances. See readThreeKeys.
func (r *resolution) copies(o Operation) bool { return r.Happened && o.bound != "" }

// copyOf returns the value under the responseKey of o that holds this response.
func copyOf(o Operation, response []byte) string {
	return cmp.Or(o.fingerprint, o.bound) + string(response)
}

// undoCopy restores the copy as it was, unless the operation is done. A transaction does not roll back,
// so the server may have stored the copy and refused ACCEPT. The copy would then pass for the owner's.
func (r *resolution) undoCopy(ctx context.Context, tx *redis.Tx) error {
	if err := tx.Watch(ctx, r.key).Err(); err != nil {
		return err
	}
	now, err := look(ctx, tx, r.key)
	if err != nil || now.State == Done || !bytes.Equal(now.Result, r.Result) || bytes.Equal(r.first.Result, r.Result) {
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

// reached reports whether the record now, which is zero if there is none, is what the lost
// transaction would have left. A released operation may already have a new owner.
func (r *resolution) reached(now Operation) bool {
	same := now.owner == r.sent.owner
	if r.Happened {
		return same && now.State == Done && bytes.Equal(now.Result, r.Result)
	}
	return !same || now.State == Released
}

// write sends the transaction that ends o.
func (r *resolution) write(ctx context.Context, tx *redis.Tx, o Operation) error {
	pipe := tx.TxPipeline()
	if r.copies(o) {
		pipe.Set(ctx, o.responseKey(), copyOf(o, r.Result), o.retain+threeKeysSlack)
		pipe.Do(ctx, "pexpire", o.requestKey(), (o.retain + threeKeysSlack).Milliseconds(), "gt")
	}
	var result func() error
	switch on := hapax.On(pipe); {
	case o.Mode == Strict && r.Happened:
		result = on.IdemComplete(ctx, o.Key, o.fingerprint, o.owner, r.Result).Err
	case o.Mode == Strict, r.Reopen: // the server keeps the greatest fence, so the next claim gets a greater one
		record, err := tx.Get(ctx, o.Key).Result()
		if errors.Is(err, redis.Nil) {
			return redis.TxFailedErr
		} else if err != nil {
			return err
		}
		result = pipe.Do(ctx, "delex", o.Key, "ifeq", record).Err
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

// refusal reports whether err is a final answer about the record.
func refusal(err error) bool {
	return errors.As(err, new(unerasable)) || slices.ContainsFunc([]error{ErrNotFound, ErrChanged, ErrAlive, ErrEnded, ErrNotDone, ErrDecision}, func(e error) bool { return errors.Is(err, e) })
}

// passing reports whether another try may succeed.
func passing(err error) bool {
	if code := sqltable.State(err); code != "" {
		return passingState(code)
	}
	var answer redis.Error
	if !errors.As(err, &answer) {
		return !errors.Is(err, hapax.ErrNotOwner) && !errors.Is(err, hapax.ErrReply) // otherwise the network
	}
	return errors.Is(err, redis.TxFailedErr) || leader.Changes(err) || leader.HasCode(err, "MOVED")
}

// failed turns the error of the last try into the error of Resolve. The result is ErrUncertain only if the reply
// to a write was lost, in this try or an earlier one: then the record may have changed.
func (r *resolution) failed(err error) error {
	switch uncertain := errors.Is(err, hapax.ErrUncertain); {
	case r.sent != nil && !uncertain:
		return fmt.Errorf("%w: %w", hapax.ErrUncertain, explain(err))
	case r.sent == nil && uncertain: // only a read was lost
		return fmt.Errorf("the record could not be read, and was not changed: %v", err)
	}
	return explain(err)
}
