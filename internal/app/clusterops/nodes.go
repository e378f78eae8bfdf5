package clusterops

import (
	"cmp"
	"context"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/leaders"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// Nodes reaches the nodes of a cluster. It is safe from any goroutine.
type Nodes interface {
	// Groups is leaders.Finder.Find.
	Groups(ctx context.Context) ([]leaders.Group, error)
	// Address returns where clients reach a node.
	Address(slotmap.Node) string
	// Report asks any node, also one outside the cluster.
	Report(ctx context.Context, address string) (slotmap.Report, error)
	// Do sends a command once, and returns its reply in RESP2. Only ctx limits its time.
	Do(ctx context.Context, address string, args ...any) (any, error)
}

// Connections are Nodes on the network.
type Connections struct {
	rdb    redis.UniversalClient
	finder *leaders.Finder

	mu      sync.Mutex
	clients map[string]*redis.Client
}

// Connect returns Nodes that log in as rdb does. It does not use the network. The caller must close the result.
func Connect(rdb redis.UniversalClient) *Connections {
	return &Connections{rdb: rdb, finder: leaders.New(rdb), clients: map[string]*redis.Client{}}
}

// Close also ends the commands that nobody waits for any more.
func (c *Connections) Close() {
	c.finder.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, client := range c.clients {
		_ = client.Close() // nothing is left to do about it
	}
}

func (c *Connections) Groups(ctx context.Context) ([]leaders.Group, error) { return c.finder.Find(ctx) }

func (c *Connections) Address(n slotmap.Node) string {
	if leaders.OptionsOf(c.rdb, "").TLSConfig != nil {
		n.Port = cmp.Or(n.TLSPort, n.Port)
	}
	return n.Address()
}

func (c *Connections) Report(ctx context.Context, address string) (slotmap.Report, error) {
	return leaders.Ask(ctx, c.client(address))
}

func (c *Connections) Do(ctx context.Context, address string, args ...any) (any, error) {
	client, ended := c.client(address), make(chan *redis.Cmd, 1)
	go func() { ended <- client.Do(ctx, args...) }() // go-redis goes on reading when ctx is cancelled
	select {
	case cmd := <-ended:
		return cmd.Result()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *Connections) client(address string) *redis.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clients[address] == nil {
		o := leaders.OptionsOf(c.rdb, address)
		o.Protocol, o.ReadTimeout = 2, -1
		c.clients[address] = redis.NewClient(o)
	}
	return c.clients[address]
}
