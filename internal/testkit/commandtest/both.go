package commandtest

import (
	"bufio"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// Both runs commands here and on a redis-server, and compares the replies.
type Both struct {
	T     *testing.T
	Here  *Harness
	Redis func(args ...string) any
	Rnd   *rand.Rand
}

// NewBoth starts a redis-server. proto is the version of
// RESP that both speak.
func NewBoth(t *testing.T, table *command.Table, proto int) *Both {
	conn := DialRedis(t)
	in := bufio.NewReader(conn)
	b := &Both{T: t, Here: New(t, table), Rnd: rand.New(rand.NewPCG(testsize.Seed(t), 0)), Redis: func(args ...string) any {
		return AskRedis(t, conn, in, args...)
	}}
	b.Here.Ctx.Random64 = b.Rnd.Uint64
	b.Here.Proto(proto)
	b.Redis("HELLO", strconv.Itoa(proto))
	return b
}

// Do requires the same reply from both and returns it.
func (b *Both) Do(args ...string) any {
	b.T.Helper()
	got, want := b.Here.Reply(args...), b.Redis(args...)
	require.Equal(b.T, want, got, "%.300q", args)
	return got
}

// Of returns one of the words.
func (b *Both) Of(words ...string) string { return words[b.Rnd.IntN(len(words))] }
