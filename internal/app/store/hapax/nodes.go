package hapaxstore

import (
	"cmp"
	"context"
	"path/filepath"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// nodes implements store.Nodes.
type nodes struct {
	finder *finder

	mu      sync.Mutex
	clients map[string]*redis.Client
}

func newNodes(f *finder) *nodes { return &nodes{finder: f, clients: map[string]*redis.Client{}} }

func (s *Store) Nodes() store.Nodes { return s.nodes }

// close also ends the commands that nobody waits for any more.
func (c *nodes) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, client := range c.clients {
		_ = client.Close() // nothing is left to do about it
	}
}

func (c *nodes) Groups(ctx context.Context) (all []store.Group, _ error) {
	found, err := c.finder.Each(ctx, func(group) error { return nil })
	for _, g := range found {
		all = append(all, g.Group)
	}
	return all, err
}

func (c *nodes) Address(n slotmap.Node) string {
	if optionsOf(c.finder.rdb, "").TLSConfig != nil {
		n.Port = cmp.Or(n.TLSPort, n.Port)
	}
	return n.Address()
}

func (c *nodes) Report(ctx context.Context, address string) (slotmap.Report, error) {
	return askGroups(ctx, c.client(address))
}

func (c *nodes) Do(ctx context.Context, address string, args ...any) (any, error) {
	client, ended := c.client(address), make(chan *redis.Cmd, 1)
	go func() { ended <- client.Do(ctx, args...) }() // go-redis goes on reading when ctx is cancelled
	select {
	case cmd := <-ended:
		return cmd.Result()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *nodes) client(address string) *redis.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clients[address] == nil {
		o := optionsOf(c.finder.rdb, address)
		o.Protocol, o.ReadTimeout = 2, -1
		c.clients[address] = redis.NewClient(o)
	}
	return c.clients[address]
}

// Addresses returns those in the URL, as Nodes.Do takes them.
func (t *Target) Addresses() []string {
	if t.kind != socket {
		return t.addrs
	}
	path, err := filepath.Abs(t.addrs[0]) // go-redis knows a socket by its first slash
	if err != nil {
		return t.addrs
	}
	return []string{path}
}
