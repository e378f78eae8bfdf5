package ops

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/leader"
)

// Reread calls read again if its reply was lost, so that a leader that pauses or dies does not end a long search halfway.
// read must change nothing. A store that refuses the first connection is not waited for: the address may be wrong.
func Reread(ctx context.Context, read func() error) error {
	err := read()
	if !unanswered(err) || leader.DialFailed(err) {
		return err
	}
	for end := time.Now().Add(leaderPatience); (unanswered(err) || leader.Changes(err)) && ctx.Err() == nil && time.Now().Before(end); {
		time.Sleep(resolvePause)
		err = read()
	}
	return err
}

func unanswered(err error) bool {
	_, network := errors.AsType[net.Error](err)
	return network || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
