package hapax

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// runResends is how often IDEM RUN is sent again after a lost reply, as go-redis would.
const runResends = 3

// IdemRun sends IDEM key RUN with the commands that add puts into the pipeline. They take effect once,
// however often IdemRun is called with this key within ttl, which is at most 7 days. Several commands
// are one transaction. Read their results as usual. A repeat gets those of the first run:
//
//	var balance *redis.IntCmd
//	err := c.IdemRun(ctx, "deposit:42", time.Hour, func(p redis.Pipeliner) {
//		balance = p.IncrBy(ctx, "balance", 500)
//	})
//
// As with a pipeline, the error is the first one of any command, and may be redis.Nil. Commands that
// fail and change nothing leave no record.
//
// A repeat needs the same arguments in the same order, or it gets [ErrConflict]. So do not pass a map,
// or the current time. With a cluster client, key needs the hash tag of the commands' keys.
//
// IdemRun sends the request again if its reply is lost. After [ErrUncertain], repeat the call.
// After [ErrNoReply], do not: the commands have run. Older servers return [ErrTooOld], and run nothing.
func (c *Client) IdemRun(ctx context.Context, key string, ttl time.Duration, add func(p redis.Pipeliner)) error {
	pipe := collector{c.rdb.Pipeline()}
	add(pipe)
	cmds := pipe.Cmds()
	ttlMilli, err := milliseconds("ttl", ttl)
	if len(cmds) == 0 {
		return fmt.Errorf("IdemRun without a command: %w", ErrArgument)
	}
	answered := false
	if err = cmp.Or(err, c.Err()); err == nil {
		answered, err = c.runUntilAnswered(ctx, []any{"idem", key, "run", ttlMilli}, cmds)
	}
	if !answered {
		for _, cmd := range cmds {
			cmd.SetErr(err)
		}
	}
	return err
}

// collector is a pipeline that cannot be sent, because its commands would then run without RUN.
type collector struct{ redis.Pipeliner }

func (collector) Exec(context.Context) ([]redis.Cmder, error) {
	return nil, errors.New("hapax: IdemRun sends the pipeline, so do not call Exec")
}

// runUntilAnswered sends cmds after head. If answered is true, each has its own result.
func (c *Client) runUntilAnswered(ctx context.Context, head []any, cmds []redis.Cmder) (answered bool, err error) {
	send := c.runOne
	if len(cmds) > 1 {
		if err := c.checkKnowsRun(ctx, head); err != nil {
			return false, err
		}
		send = c.runTransaction
	}
	if err := ctx.Err(); err != nil {
		return false, err
	}
	answered, err = send(ctx, head, cmds)
	lost := err
	for n := 0; n < runResends && errors.Is(err, ErrUncertain) && ctx.Err() == nil; n++ {
		answered, err = send(ctx, head, cmds)
	}
	if answered {
		c.knowsRun.Store(true)
	} else if errors.Is(lost, ErrUncertain) && !errors.Is(err, ErrUncertain) && !errors.Is(err, ErrConflict) && !errors.Is(err, ErrNoReply) {
		err = fmt.Errorf("%w, and then: %v", lost, err) // this refusal says nothing about the first request
	}
	return answered, err
}

// covered is a command with IDEM key RUN ttl-ms before it. The command itself reads the reply.
type covered struct {
	redis.Cmder
	args []any
}

func (c covered) Args() []any    { return c.args }
func (covered) Name() string     { return "idem" }
func (covered) FullName() string { return "idem" }
func (covered) NoRetry() bool    { return true }

func (c *Client) runOne(ctx context.Context, head []any, cmds []redis.Cmder) (answered bool, err error) {
	err = c.send(ctx, covered{cmds[0], slices.Concat(head, cmds[0].Args())})
	if err == nil || errors.Is(err, redis.Nil) {
		return true, err
	}
	var refused redis.Error
	if name := cmds[0].Name(); errors.As(err, &refused) && errors.Is(translate(err), ErrUncertain) &&
		(strings.HasPrefix(name, "eval") || strings.HasPrefix(name, "fcall")) {
		return true, err // a script chooses the text of its error, so that need not look like the server's
	}
	return false, translateRun(err)
}

func (c *Client) runTransaction(ctx context.Context, head []any, cmds []redis.Cmder) (answered bool, err error) {
	var first *Cmd[Done]
	var cause error
	key, _ := head[1].(string)
	refusal := leader.Follow(ctx, c.rdb, key, func() error { // first and cause have the error
		pipe := c.rdb.TxPipeline()
		first = run(ctx, pipe.Process, func(any) (Done, error) { return Done{}, nil }, nil, head...)
		if first.err != nil {
			return nil // the context has ended
		}
		for _, cmd := range cmds {
			cmd.SetErr(nil) // of the last try
			_ = pipe.Process(ctx, cmd)
		}
		_, _ = pipe.Exec(ctx)
		cause = firstCause(cmds)
		if first.call.resent.Load() && leader.HasCode(first.call.Err(), "MOVED") {
			return nil // it may have run after that, and the refusal of another try would hide this
		}
		return first.call.Err()
	})
	switch err := first.Err(); {
	case err == nil:
		return true, cause
	case leader.HasCode(err, "EXECABORT") && cause != nil:
		return false, translateRun(cause)
	case leader.HasCode(refusal, "MOVED"): // with its advice
		return false, refusal
	default:
		return false, markNoReply(err)
	}
}

// firstCause returns the first error of cmds, except EXECABORT, which does not say why.
func firstCause(cmds []redis.Cmder) error {
	for _, cmd := range cmds {
		if err := cmd.Err(); err != nil && !leader.HasCode(err, "EXECABORT") {
			return err
		}
	}
	return nil
}

// checkKnowsRun asks the server until one RUN has succeeded. An older server would refuse only the
// RUN in a transaction, and run the other commands, at every repeat.
func (c *Client) checkKnowsRun(ctx context.Context, head []any) error {
	if c.knowsRun.Load() {
		return nil
	}
	probe := redis.NewCmd(ctx, append(slices.Clone(head), "ping")...) // changes nothing, so go-redis may repeat it
	err := c.send(ctx, probe)
	switch {
	case err == nil:
		return fmt.Errorf("IDEM RUN has covered PING: %w", ErrReply)
	case redis.HasErrorPrefix(err, "IDEM RUN cannot cover"):
		return nil
	case errors.Is(translate(err), ErrUncertain):
		return err // the transaction was not sent
	}
	return translateRun(err)
}

// translateRun is translate for a request of RUN.
func translateRun(err error) error {
	if redis.HasErrorPrefix(err, "unknown IDEM action") || redis.HasErrorPrefix(err, "wrong number of arguments for 'idem'") {
		return fmt.Errorf("%w: %w", ErrTooOld, err)
	}
	if leader.HasCode(err, "ERR") && !redis.HasErrorPrefix(err, "unknown command 'idem'") {
		return err // an unknown command is the covered one
	}
	return markNoReply(translate(err))
}

// markNoReply finds the one OOM error after which the command has run.
func markNoReply(err error) error {
	var refused redis.Error
	if errors.Is(err, ErrOOM) && errors.As(err, &refused) && strings.Contains(refused.Error(), "The command has run") {
		return operation.Marked{Mark: ErrNoReply, Err: refused}
	}
	return err
}
