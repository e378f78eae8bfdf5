package hapax

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// errQueued is the error of a pipelined command before Exec.
var errQueued = errors.New("hapax: the pipeline has not been executed")

// Cmd is one command whose result has type T.
type Cmd[T any] struct {
	call  *call
	parse func(reply any) (T, error)
	err   error // the arguments are invalid, or the context had ended: nothing was sent
}

// Result returns the server's reply, or an error. For a pipelined command, call it after Exec.
// The errors are those of the Client method with the same name.
func (c *Cmd[T]) Result() (T, error) {
	var none T
	if c.err != nil {
		return none, c.err
	}
	reply, err := c.call.Result()
	if c.call.resent.Load() && (hasCode(err, "MOVED", "ASK") || unconnected(err)) {
		return none, &uncertain{fmt.Errorf("no reply came to the next try after: %w", err)}
	}
	if err != nil {
		return none, translate(err)
	}
	if reply == nil {
		return none, errQueued
	}
	return c.parse(reply)
}

// Err returns the error of Result.
func (c *Cmd[T]) Err() error {
	_, err := c.Result()
	return err
}

// run sends a command, or adds it to a pipeline. If err is not nil, the arguments are invalid:
// nothing is sent, and err is the command's error.
func run[T any](ctx context.Context, on sender, parse func(any) (T, error), err error, args ...any) *Cmd[T] {
	c := &Cmd[T]{parse: parse, err: err}
	if err == nil {
		err = ctx.Err() // after this error the caller knows that nothing was sent
		c.err = err
	}
	if err != nil {
		return c
	}
	c.call = &call{Cmd: redis.NewCmd(ctx, args...)}
	_ = on(ctx, c.call) // Result returns this error: go-redis also stores it in the command
	return c
}

// call is a command that go-redis must not retry. A retry after a broken connection would get
// the reply for a second caller.
type call struct {
	*redis.Cmd

	// A pipeline of a cluster client still sends a command again after a redirection or a failed
	// dial. If the connection then breaks, the command keeps the old error, although it may have run.
	failed atomic.Bool // the command has an error
	resent atomic.Bool // the command may have been sent after that error
}

func (c *call) NoRetry() bool { return true }

func (c *call) SetErr(err error) {
	c.failed.Store(err != nil)
	c.resent.Store(false)
	c.Cmd.SetErr(err)
}

// Args is what go-redis calls to write the command.
func (c *call) Args() []any {
	c.resent.Store(c.failed.Load())
	return c.Cmd.Args()
}

func (c *call) Clone() redis.Cmder {
	if inner, ok := c.Cmd.Clone().(*redis.Cmd); ok {
		return &call{Cmd: inner}
	}
	return &call{Cmd: redis.NewCmd(context.Background(), c.Args()...)}
}

// parseBool parses a reply that is 1 or 0.
func parseBool(command string, reply any) (bool, error) {
	switch reply {
	case int64(1):
		return true, nil
	case int64(0):
		return false, nil
	}
	return false, unexpected(command, reply)
}

// unexpected returns the error for a reply that the command's documentation does not list.
func unexpected(command string, reply any) error {
	return &uncertain{fmt.Errorf("%s answered %T, is the server a Hapax?: %w", command, reply, ErrReply)}
}
