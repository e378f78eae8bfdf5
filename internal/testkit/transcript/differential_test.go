//go:build integration

package transcript

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

const (
	differentialSteps = 3000
	expiries          = 100 // a key expires every this many steps
)

// differentialSeeds returns how many seeds a comparison takes. Four cover both
// protocols with both sets of commands.
func differentialSeeds() uint64 { return testsize.Of[uint64](4, 12) }

// TestDifferential sends the same random commands to Hapax and to redis-server. Every reply
// and the whole state at the end must be equal.
func TestDifferential(t *testing.T) {
	base := testsize.Seed(t)
	for i := range differentialSeeds() {
		seed := base + i
		proto := int(2 + seed/2%2) // the lowest bit of the seed selects the commands
		t.Run(fmt.Sprintf("seed%d", seed), func(t *testing.T) {
			t.Parallel()
			redis, hapax := startOracle(t, "7.0"), startMemory(t, localOptions{shards: 4, systemClock: true})
			lockstep(t, newGenerator(seed), proto, hapax, redis)
		})
	}
}

// pair is a connection to each server. Both receive the same commands.
type pair struct {
	name         string
	proto        int
	hapax, redis Conn
	queues       bool       // MULTI was called
	queued       [][]string // commands since then
}

func dialPair(t *testing.T, name string, proto int, hapax, redis Target) *pair {
	p := &pair{name: name, proto: proto}
	for _, side := range []struct {
		conn   *Conn
		target Target
	}{{&p.hapax, hapax}, {&p.redis, redis}} {
		c, err := side.target.Dial()
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		*side.conn = c
	}
	p.hello(t)
	return p
}

// hello selects the protocol again, because RESET resets it.
func (p *pair) hello(t *testing.T) {
	for _, c := range []Conn{p.hapax, p.redis} {
		_, err := Do(c, "HELLO", strconv.Itoa(p.proto))
		require.NoError(t, err)
	}
}

// both sends a command to both servers.
func (p *pair) both(t *testing.T, args ...string) (h, r Reply) {
	h, err := Do(p.hapax, args...)
	require.NoError(t, err)
	r, err = Do(p.redis, args...)
	require.NoError(t, err)
	return h, r
}

// equal sends a command to both servers. Their replies must be exactly the same.
func (p *pair) equal(t *testing.T, args ...string) {
	t.Helper()
	h, r := p.both(t, args...)
	require.Equal(t, r, h, "%.40q", args[:min(len(args), 12)])
}

// run sends a command to both servers and reports whether the replies are alike.
func (p *pair) run(t *testing.T, args []string) (h, r Reply, same bool) {
	h, r = p.both(t, args...)
	queued := p.queued
	switch name := strings.ToUpper(args[0]); {
	case h.Type == '+' && string(h.Text) == "QUEUED":
		p.queued = append(p.queued, args)
	case name == "MULTI" && h.Type == '+':
		p.queues = true
	case name == "EXEC", name == "DISCARD" && h.Type == '+':
		p.queues, p.queued = false, nil
	case name == "RESET" && h.Type == '+':
		p.queues, p.queued = false, nil
		p.hello(t)
	}
	if len(h.Items) == 0 || len(h.Items) != len(r.Items) || strings.ToUpper(args[0]) != "EXEC" {
		return h, r, alike(args, h, r)
	}
	for i, args := range queued {
		if !alike(args, h.Items[i], r.Items[i]) {
			return h, r, false
		}
	}
	return h, r, true
}

// lockstep is one run with two connections.
func lockstep(t *testing.T, g *generator, proto int, hapax, redis Target) {
	pairs := []*pair{dialPair(t, "a", proto, hapax, redis), dialPair(t, "b", proto, hapax, redis)}
	var past []string
	compare := func(p *pair, args []string) {
		past = append(past, fmt.Sprintf("%s> %q", p.name, args))
		if h, r, same := p.run(t, args); !same {
			t.Fatalf("%q\nhapax: %s\nredis: %s\nbefore it:\n%s", args, h, r,
				strings.Join(past[max(0, len(past)-40):], "\n"))
		}
	}
	for range differentialSteps {
		p := pairs[g.rnd.IntN(len(pairs))]
		if g.rnd.IntN(expiries) == 0 {
			soon := time.Now().Add(10 * time.Millisecond)
			compare(p, []string{"PEXPIREAT", g.key(), fmt.Sprint(soon.UnixMilli())})
			time.Sleep(20 * time.Millisecond)
		}
		args := g.next()
		if g.watches && p.queues && strings.EqualFold(args[0], "SWAPDB") {
			continue // redis-server treats two swaps in one transaction as a change
		}
		compare(p, args)
	}
	for _, p := range pairs {
		compare(p, []string{"DISCARD"})
	}
	for db := range 3 {
		p := pairs[0]
		compare(p, []string{"SELECT", fmt.Sprint(db)})
		for k := range 6 {
			key := fmt.Sprintf("k%d", k)
			compare(p, []string{"GET", key})
			compare(p, []string{"PEXPIRETIME", key})
		}
		compare(p, []string{"DBSIZE"})
	}
}
