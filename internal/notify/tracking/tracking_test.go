package tracking

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// newTracking returns a table and connections that track.
func newTracking(t *testing.T, connections int) (*Table, []*peer) {
	peers := make([]*peer, connections)
	table := NewTable(&shard.Slots{}, func(id int64) Client { return peers[id] })
	for i := range peers {
		peers[i] = &peer{proto: 3, cache: NewCache(int64(i))}
		table.On(peers[i].cache, Options{})
	}
	return table, peers
}

func read(t *Table, p *peer, key string) {
	t.Remember(p.cache, []shard.Key{shard.MakeKey([]byte(key))})
}

// Beyond the limit, keys are invalidated early, also after the limit was lowered.
func TestMaxKeys(t *testing.T) {
	table, peers := newTracking(t, 1)
	table.SetMaxKeys(50)
	for i := range 100 {
		read(table, peers[0], fmt.Sprint(i))
	}
	require.Len(t, peers[0].got, 50)
	require.Equal(t, int64(50), table.Size().Keys)
	table.SetMaxKeys(10)
	for i := range 10 {
		read(table, peers[0], fmt.Sprint("new", i))
	}
	require.Len(t, peers[0].got, 100)
	require.Equal(t, Size{Clients: 1, Keys: 10, Items: 10}, table.Size())
}

// The table keeps no long keys, so its limit is a limit of its memory too (I12).
func TestLongKeyIsInvalidatedAtOnce(t *testing.T) {
	table, peers := newTracking(t, 2)
	read(table, peers[0], strings.Repeat("k", maxKeyBytes))
	require.Empty(t, peers[0].got)
	read(table, peers[0], strings.Repeat("k", maxKeyBytes+1))
	require.Len(t, peers[0].got, 1)
	require.Empty(t, peers[1].got)
	require.Equal(t, int64(1), table.Size().Keys)
}

// A key that never changes does not collect the connections that have read it and are closed.
func TestClosedConnectionsAreForgotten(t *testing.T) {
	table, peers := newTracking(t, 1000)
	for _, p := range peers[1:] {
		read(table, p, "key")
		table.Off(p.cache)
	}
	require.Equal(t, int64(1), table.Size().Items)
	read(table, peers[0], "key")
	require.Equal(t, int64(1), table.Size().Items)
}

// rawClient keeps the bytes that it gets.
type rawClient struct {
	peer
	message []byte
	need    journal.LSN
}

func (c *rawClient) Deliver(message []byte, need journal.LSN) { c.message, c.need = message, need }

// All receivers get the same bytes, which wait for the log.
func TestMessagesAreShared(t *testing.T) {
	var clients [2]rawClient
	table := NewTable(&shard.Slots{}, func(id int64) Client { return &clients[id] })
	for i := range clients {
		clients[i].proto = 3
		c := NewCache(int64(i))
		table.On(c, Options{})
		table.Remember(c, []shard.Key{shard.MakeKey([]byte("a"))})
	}
	table.Changed([]shard.Change{{Key: []byte("a"), Event: shard.EventSet}}, nil, 7)
	require.Same(t, &clients[0].message[0], &clients[1].message[0])
	require.Equal(t, journal.LSN(7), clients[0].need)
}

// Overlap finds the same pair as a comparison of all pairs.
func TestOverlap(t *testing.T) {
	overlap := func(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
	simple := func(has, added []string) (one, other string, inHas, found bool) {
		for i, one := range added {
			for _, other := range has {
				if overlap(one, other) {
					return one, other, true, true
				}
			}
			for _, other := range added[i+1:] {
				if overlap(one, other) {
					return one, other, false, true
				}
			}
		}
		return "", "", false, false
	}
	random := rand.New(rand.NewPCG(1, 0))
	some := func() (texts []string) {
		for range random.IntN(5) {
			texts = append(texts, strings.Repeat("a", random.IntN(2))+fmt.Sprintf("%0*b", 1+random.IntN(4), random.IntN(2)))
		}
		return texts
	}
	for range 10_000 {
		has, added := some(), some()
		one, other, inHas, found := Overlap(has, added)
		one2, other2, inHas2, found2 := simple(has, added)
		require.Equal(t, fmt.Sprint(one2, other2, inHas2, found2), fmt.Sprint(one, other, inHas, found), "%q %q", has, added)
	}
}
