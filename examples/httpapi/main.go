// Command httpapi serves an HTTP API for payments. Each payment is made once, even if its
// request is sent several times with the same Idempotency-Key.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/httpidem"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		log.Fatal(err)
	}
}

// run serves requests until ctx ends, and then finishes the requests in progress.
func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("httpapi", flag.ExitOnError)
	listen := flags.String("listen", "localhost:8080", "address to serve on")
	server := flags.String("hapax", "localhost:6379", "address of the Hapax server")
	if err := flags.Parse(args); err != nil {
		return err
	}

	rdb := redis.NewClient(&redis.Options{Addr: *server, ContextTimeoutEnabled: true})
	defer rdb.Close()
	records := httpidem.Hold(hapax.New(rdb))
	api, err := newAPI(records, new(bank))
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", *listen)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "serving on http://%s\n", listener.Addr())

	srv := &http.Server{Handler: api, ReadHeaderTimeout: 10 * time.Second}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(listener) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	if err := srv.Shutdown(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	// If the server was unreachable, some responses may exist only in this process.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return httpidem.Drain(ctx, records)
}
