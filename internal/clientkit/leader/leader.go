// Package leader repeats a request while the leader of a cluster changes. go-redis would do that too,
// but it cannot be told to repeat only after a refusal. It also scans all groups of a cluster.
package leader

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/clientkit/hang"
)

// A change of the leader takes some milliseconds if it is planned, and a second or two otherwise.
const (
	patience     = 2 * time.Second
	firstPause   = 2 * time.Millisecond
	longestPause = 100 * time.Millisecond
)

// Follow calls send, which sends a request for key over rdb. It calls it again while the error shows that the
// request did not run, and that a leader may take it in a moment.
func Follow(ctx context.Context, rdb redis.UniversalClient, key string, send func() error) error {
	began := time.Now()
	end := began.Add(patience)
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := Watch(rdb, send)
		if err == nil {
			return nil
		}
		dropped := wasDropped(rdb, key, err)
		if dropped {
			err = errDropped
		} else if wasClosed(err) {
			dropClosed(ctx, rdb, key)
		} else if _, replied := Code(err); !replied && hang.TimedOut(ctx, began, err) {
			closeIdle(rdb, key, began)
		}
		// A cluster client returns MOVED after a few redirections, as while the groups learn of a move.
		moved := HasCode(err, "MOVED")
		if _, follows := rdb.(*redis.ClusterClient); moved && !follows {
			return fmt.Errorf("%w: another node has this key. %s", err, UseCluster)
		}
		if time.Until(end) < pause || !moved && !dropped && !Changes(err) && !found(ctx, rdb, key, err) {
			return err
		}
		if DialFailed(err) && Interrupts(ctx, time.Now()) {
			return ErrOutageEnded
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err // unlike the context's error, the refusal says that nothing ran
		}
	}
}

// Changes reports whether a node has refused a command because it does not lead, or not yet.
func Changes(err error) bool { return HasCode(err, "READONLY", "MASTERDOWN", "CLUSTERDOWN", "LOADING") }

// Full reports whether the server has refused a write for lack of memory, disk space or replicas.
func Full(err error) bool { return HasCode(err, "OOM", "MISCONF", "NOREPLICAS") }

// Code returns the first word of an error that came as a reply. ok is false for any other error.
func Code(err error) (word string, ok bool) {
	refused, ok := errors.AsType[redis.Error](err)
	if ok {
		word, _, _ = strings.Cut(refused.Error(), " ")
	}
	return word, ok
}

// HasCode reports whether err is an error of the server that begins with one of these words.
func HasCode(err error, words ...string) bool {
	word, _ := Code(err)
	return slices.Contains(words, word)
}

// Answered reports whether err is an error of the server. A proxy's errors have no code in capitals.
func Answered(err error) bool {
	word, ok := Code(err)
	return ok && word == strings.ToUpper(word)
}

// Unconnected reports whether go-redis got no connection for a command.
func Unconnected(err error) bool {
	return DialFailed(err) || // a dial that timed out is also a DeadlineExceeded
		errors.Is(err, redis.ErrPoolTimeout) || errors.Is(err, redis.ErrPoolExhausted) ||
		errors.Is(err, redis.ErrClosed) || errors.Is(err, errDropped)
}

// DialFailed reports whether no connection could be made.
func DialFailed(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// found reports whether a command that got no connection would get one now. A cluster client goes on
// dialling a leader that has died until it reads the slots again, by default for a minute.
func found(ctx context.Context, rdb redis.UniversalClient, key string, err error) bool {
	cluster, ok := rdb.(*redis.ClusterClient)
	if !ok || !DialFailed(err) {
		return false
	}
	reload(ctx, cluster)
	node, err := cluster.MasterForKey(ctx, key) // other groups may be down (E6)
	if err == nil {
		err = newProbe(node).ping(ctx)
	}
	return err == nil || HasCode(err, "NOPERM", "BUSY") || errors.Is(err, ErrOutageEnded)
}

// Once is a command that go-redis does not retry. After retries, go-redis returns only the last error, which would hide
// that an earlier try has reached the server.
type Once struct{ *redis.Cmd }

// NoRetry is called by go-redis.
func (Once) NoRetry() bool { return true }
