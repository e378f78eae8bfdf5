package hapax

import (
	"context"
	"time"
)

// BeginState is the first word of the reply to BEGIN and AWAIT. The zero value is not a valid
// state.
type BeginState int

const (
	Acquired  BeginState = iota + 1 // only BEGIN: the caller owns the operation and must run it
	Pending                         // another caller owns the operation, and may have died: do not run it
	Conflict                        // the key was used for another request
	Completed                       // the operation is done, and this is its result
	Missing                         // only AWAIT: there is no record, so a BEGIN may acquire the operation
)

var beginWords = map[string]BeginState{
	"acquired": Acquired, "pending": Pending, "conflict": Conflict, "completed": Completed, "missing": Missing,
}

func (s BeginState) String() string { return wordOf(beginWords, s) }

// Begin is the reply to BEGIN and AWAIT.
type Begin struct {
	State  BeginState
	Result []byte // Completed: the stored result, which may be empty
}

// IdemBegin sends IDEM key BEGIN. fingerprint is a digest of everything that matters in the
// request. owner is a secret of this attempt ([NewToken]). Both have 1 to 128 bytes. ttl is how
// long the server keeps the record, at most 7 days.
//
// After [ErrUncertain], do not run the operation yet. Repeat the call with the same owner. If the
// first call has created the record, the repeat returns Pending, and [Client.IdemOwns] returns true.
func (c *Client) IdemBegin(ctx context.Context, key, fingerprint, owner string, ttl time.Duration) (Begin, error) {
	return idemBegin(ctx, c.on, key, fingerprint, owner, ttl).Result()
}

// IdemBegin adds the command of [Client.IdemBegin] to the pipeline.
func (p Pipe) IdemBegin(ctx context.Context, key, fingerprint, owner string, ttl time.Duration) *Cmd[Begin] {
	return idemBegin(ctx, p.on, key, fingerprint, owner, ttl)
}

func idemBegin(ctx context.Context, on sender, key, fingerprint, owner string, ttl time.Duration) *Cmd[Begin] {
	ttlMilli, err := milliseconds("ttl", ttl)
	return run(ctx, on, parseBegin, err, "idem", key, "begin", fingerprint, owner, ttlMilli)
}

func parseBegin(reply any) (Begin, error) { return parseState("IDEM BEGIN", Missing, reply) }

// parseState parses the reply to a command that never returns the state never.
func parseState(command string, never BeginState, reply any) (Begin, error) {
	words, ok := reply.([]any)
	if !ok || len(words) == 0 {
		return Begin{}, unexpected(command, reply)
	}
	word, _ := words[0].(string)
	state := beginWords[word]
	switch {
	case state == never:
	case state == Completed && len(words) == 2:
		if result, ok := words[1].(string); ok {
			return Begin{State: state, Result: []byte(result)}, nil
		}
	case state != 0 && state != Completed && len(words) == 1:
		return Begin{State: state}, nil
	}
	return Begin{}, unexpected(command, reply)
}

// IdemOwns sends IDEM key OWNS. It reports whether the record is pending, and has this fingerprint
// and owner. It changes nothing, so it can be repeated after any error.
//
// Ask it after a BEGIN whose reply was lost, and only before the work has started: the server
// cannot know that, and still answers true while the work runs.
func (c *Client) IdemOwns(ctx context.Context, key, fingerprint, owner string) (bool, error) {
	return idemOwns(ctx, c.on, key, fingerprint, owner).Result()
}

// IdemOwns adds the command of [Client.IdemOwns] to the pipeline.
func (p Pipe) IdemOwns(ctx context.Context, key, fingerprint, owner string) *Cmd[bool] {
	return idemOwns(ctx, p.on, key, fingerprint, owner)
}

func idemOwns(ctx context.Context, on sender, key, fingerprint, owner string) *Cmd[bool] {
	return run(ctx, on, parseOwns, nil, "idem", key, "owns", fingerprint, owner)
}

func parseOwns(reply any) (bool, error) { return parseBool("IDEM OWNS", reply) }

// IdemComplete sends IDEM key COMPLETE. It stores the result, of at most 4 MiB. From now on,
// every BEGIN with the same fingerprint returns this result. [ErrNotOwner] means that the
// server returned 0.
//
// After [ErrUncertain], repeat the call with the same arguments: it succeeds if this result is
// already stored.
func (c *Client) IdemComplete(ctx context.Context, key, fingerprint, owner string, result []byte) error {
	return idemComplete(ctx, c.on, key, fingerprint, owner, result).Err()
}

// IdemComplete adds the command of [Client.IdemComplete] to the pipeline.
func (p Pipe) IdemComplete(ctx context.Context, key, fingerprint, owner string, result []byte) *Cmd[Done] {
	return idemComplete(ctx, p.on, key, fingerprint, owner, result)
}

// Done is the result type of commands that return nothing but success or an error.
type Done struct{}

func idemComplete(ctx context.Context, on sender, key, fingerprint, owner string, result []byte) *Cmd[Done] {
	if result == nil {
		result = []byte{} // go-redis would omit a nil argument
	}
	return run(ctx, on, parseComplete, nil, "idem", key, "complete", fingerprint, owner, result)
}

func parseComplete(reply any) (Done, error) {
	switch reply {
	case int64(1):
		return Done{}, nil
	case int64(0):
		return Done{}, ErrNotOwner
	}
	return Done{}, unexpected("IDEM COMPLETE", reply)
}

// wordOf returns the word that stands for v in a reply.
func wordOf[T comparable](words map[string]T, v T) string {
	for word, w := range words {
		if w == v {
			return word
		}
	}
	return "none"
}
