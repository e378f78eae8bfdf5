package leader

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
)

// A Sentinel client of go-redis keeps one Sentinel until a question fails before its context has ended. With the default
// timeouts, a silent Sentinel never fails that early. Our nodes are their own Sentinels, so a client that has kept the
// leader would never learn of the next one. The server steers clients to other nodes, but cannot reach all of them.

const (
	sentinelClientAddr = "FailoverClient" // what NewFailoverClient puts into Options.Addr
	sentinelLimit      = time.Second
)

// mayUseSentinel is true for a client of NewFailoverClusterClient. A client whose program supplies the slots looks the
// same, and checkSentinel finds its leader too.
func mayUseSentinel(cluster *redis.ClusterClient) bool {
	return cluster.Options().ClusterSlots != nil && len(cluster.Options().Addrs) == 0
}

// checkSentinel makes the client choose another Sentinel if its own is silent. It works in the background.
// ask makes the client ask its Sentinel for the leader.
func checkSentinel(client redis.UniversalClient, ask func(context.Context) error) {
	if _, found := searching.LoadOrStore(client, nil); found {
		return
	}
	go func() {
		if sentinelIsSilent(ask) {
			_ = ask(abandoned{ended})
			ctx, cancel := context.WithTimeout(context.Background(), refreshLimit)
			defer cancel()
			_ = ask(ctx) // after a failure, the next search asks again
		}
		time.AfterFunc(sentinelLimit, func() { searching.Delete(client) })
	}()
}

func sentinelIsSilent(ask func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(context.Background(), sentinelLimit)
	defer cancel()
	asked := make(chan error, 1)
	go func() { asked <- ask(ctx) }()
	select {
	case err := <-asked:
		return err != nil && ctx.Err() != nil && !DialFailed(err) // a failed dial comes after the Sentinel's answer
	case <-time.After(sentinelLimit + refreshPeriod): // by default, go-redis ignores the context while it reads
		return true
	}
}

// dialLeader asks the client's Sentinel for the leader. If that has changed, go-redis closes its connections to the old one.
func dialLeader(ctx context.Context, client *redis.Client) error {
	conn, err := client.Options().Dialer(ctx, "tcp", "")
	if err != nil {
		return err
	}
	return conn.Close()
}

// abandoned is a context that ends with an error of its own. go-redis takes that for a failure of the Sentinel, and
// drops it. It has no method that does this.
type abandoned struct{ context.Context }

var errSilentSentinel = errors.New("hapax: leaving a Sentinel that does not answer")

func (a abandoned) Err() error {
	if a.Context.Err() == nil {
		return nil
	}
	return errSilentSentinel
}
