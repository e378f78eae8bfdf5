// Package hapax is the Go client of a Hapax server. It works over a go-redis client. [Client.Run] calls a
// function once for a key, and gives its value to every later call:
//
//	once := hapax.New(redis.NewClient(&redis.Options{Addr: "localhost:6379", ContextTimeoutEnabled: true}))
//	pay := func(ctx context.Context, op *hapax.Operation) (any, error) {
//		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second) // finish even if the caller gives up
//		defer cancel()
//		return charge(ctx, op.ID, 5)
//	}
//	result, err := once.Run(ctx, "order:7", pay, hapax.RunOptions{Fingerprint: map[string]int{"amount": 5}})
//
// docs/go.md describes Run. Package hapaxtest has a store for unit tests of such code.
//
// The other methods are the commands that only a Hapax server has: IDEM, ONCE, LIMIT and DEDUP.
//
//	owner := hapax.NewToken()
//	begin, err := once.IdemBegin(ctx, "order:42", digest, owner, 24*time.Hour)
//	switch {
//	case err != nil:
//		return err // we may not own the operation, so do not run it
//	case begin.State == hapax.Acquired:
//		result := charge()
//		return once.IdemComplete(ctx, "order:42", digest, owner, result)
//	case begin.State == hapax.Completed:
//		return replay(begin.Result)
//	}
//
// The package repeats a command that may have run only if that is safe: a CLAIM with an attempt,
// and [Client.IdemRun], which makes any write of go-redis take effect once. By default, go-redis
// repeats every command after a broken connection. If the first one took effect, the repeat of a BEGIN
// would get "pending" and the repeat of a CLAIM would get "inflight", as if another client had the work.
// A [Client] does send a command again, for up to two seconds, if a node refuses it because it
// does not lead or is loading (READONLY, MASTERDOWN, CLUSTERDOWN, LOADING).
//
// A cluster with several groups needs a [redis.ClusterClient]. With any other client, a command for a
// key of another group fails with MOVED and has not run, and a scan ends with an error.
//
// If it is unknown whether a command took effect, the error is [ErrUncertain]. The comment of
// each method says what to do then. An undocumented reply is returned as an error, never as a
// result.
//
// If the context has already ended, nothing is sent. Set ContextTimeoutEnabled in the go-redis
// Options: otherwise go-redis ignores the context's deadline while a command is running, and
// gives up on a silent server only after ReadTimeout. Run does not wait so long for a renewal, but the call keeps its
// place in the pool. After a timeout, Run closes the idle connections to that server, because they may be dead too.
//
// Only Run starts goroutines, and [Client.Close] ends them. A Client knows which keys it runs, how many
// calls wait in the server, and what the server can do. So create one [Client] for each go-redis client. It is
// safe for concurrent use. Connection pools, timeouts, TLS and the RESP version are those of the go-redis client.
//
// Keys and all other string arguments may contain any bytes. Durations are sent in whole
// milliseconds, rounded up.
package hapax
