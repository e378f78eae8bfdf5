// Command queue takes payments from a queue that may deliver a message several times, and makes
// each payment once. The queue is a folder. The payments are made by an HTTP API like the one
// of the example httpapi.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/dedup"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		log.Fatal(err)
	}
}

// run handles messages until ctx ends. It then gives back the unfinished message, or accepts it
// if its payment was made.
func run(ctx context.Context, args []string, out io.Writer) (err error) {
	flags := flag.NewFlagSet("queue", flag.ExitOnError)
	dir := flags.String("dir", ".", "where the folder inbox is, and evidence.jsonl is written; one process each")
	api := flags.String("api", "http://alice:secret@localhost:8080/payments", "where payments are made")
	server := flags.String("hapax", "localhost:6379", "address of the Hapax server")
	lease := flags.Duration("lease", 30*time.Second, "after how long a worker that died loses its message")
	if err := flags.Parse(args); err != nil {
		return err
	}

	messages := inbox(filepath.Join(*dir, "inbox"))
	if err := os.MkdirAll(string(messages), 0o700); err != nil {
		return err
	}
	evidence, err := audit.OpenFile(filepath.Join(*dir, "evidence.jsonl"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, evidence.Close()) }()
	rdb := redis.NewClient(&redis.Options{Addr: *server})
	defer rdb.Close()
	consumer := &dedup.Consumer{
		Store: dedup.NewHapax(hapax.New(rdb), dedup.Options{Prefix: "dedup:payments:", Lease: *lease}),
		Audit: evidence,
	}
	w := &worker{
		inbox:    messages,
		consumer: consumer,
		api:      *api,
		client:   &http.Client{Timeout: 10 * time.Second},
		out:      out,
	}
	fmt.Fprintf(out, "waiting for messages in %s\n", messages)
	err = w.work(ctx)
	// If the server was unreachable, a message may be paid but not accepted yet.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return errors.Join(err, consumer.Drain(ctx))
}
