// Command redisstream is a packing station. It takes orders from a Redis stream, together with
// other stations, and each order is packed by only one of them. Hapax remembers which orders
// are done. The stream is in a Redis server.
package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/dedup"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		log.Fatal(err)
	}
}

// run packs orders until ctx ends. It then gives back the order that it has not finished.
func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("redisstream", flag.ExitOnError)
	name := flags.String("station", "", "name of this station, different for each (required)")
	streams := flags.String("redis", "localhost:6380", "address of the Redis server")
	server := flags.String("hapax", "localhost:6379", "address of the Hapax server")
	lease := flags.Duration("lease", 30*time.Second, "after how long a station that died loses its order")
	work := flags.Duration("work", 0, "how long packing takes")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *name == "" {
		flags.Usage()
		os.Exit(2)
	}

	rdb := redis.NewClient(&redis.Options{Addr: *streams})
	defer rdb.Close()
	claims := redis.NewClient(&redis.Options{Addr: *server})
	defer claims.Close()
	s := &station{
		name:     *name,
		rdb:      rdb,
		consumer: &dedup.Consumer{Store: dedup.NewHapax(hapax.New(claims), dedup.Options{Prefix: "dedup:stream:", Lease: *lease})},
		lease:    *lease,
		work:     *work,
		out:      out,
	}
	err := s.run(ctx)
	// If the server was unreachable, an order may be handled but not accepted yet.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return errors.Join(err, s.consumer.Drain(ctx))
}
