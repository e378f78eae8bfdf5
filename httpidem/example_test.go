package httpidem_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/httpidem"
)

// account returns the account that authentication has stored in the request.
func account(r *http.Request) (string, error) {
	name, _, ok := r.BasicAuth()
	if !ok {
		return "", errors.New("not authenticated")
	}
	return name, nil
}

func transfer(mux http.Handler, key, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest("POST", "/transfers", strings.NewReader(body))
	r.Header.Set("Idempotency-Key", key)
	r.SetBasicAuth("alice", "secret")
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, r)
	return w
}

func Example() {
	once, err := httpidem.New(httpidem.MemoryHold(), httpidem.Config{Scope: account})
	if err != nil {
		panic(err)
	}
	transfers := 0
	mux := http.NewServeMux()
	mux.Handle("POST /transfers", once(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		transfers++
		body, _ := io.ReadAll(r.Body)
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, "transfer %d of %s", transfers, body)
	})))

	for _, body := range []string{"5 EUR", "5 EUR", "6 EUR"} {
		w := transfer(mux, `"8e03978e"`, body)
		fmt.Printf("%d replayed=%q %s\n", w.Code, w.Header().Get("Idempotency-Replayed"), w.Body)
	}
	// Output:
	// 201 replayed="" transfer 1 of 5 EUR
	// 201 replayed="true" transfer 1 of 5 EUR
	// 422 replayed="" {"type":"https://github.com/hapaxkv/hapax/blob/main/docs/http.md#key-reused","title":"Idempotency-Key was used for another request","status":422,"detail":"The key was first used for a different request. If this is a retry, a new key would run it twice: ask the operator of this service to look the key up."}
}

// The records are in a Hapax server.
func ExampleHold() {
	client := hapax.New(redis.NewClient(&redis.Options{Addr: "localhost:6379", ContextTimeoutEnabled: true}))
	once, err := httpidem.New(httpidem.Hold(client), httpidem.Config{Scope: account})
	if err != nil {
		panic(err)
	}
	mux := http.NewServeMux()
	mux.Handle("POST /payments", once(http.HandlerFunc(pay)))
}

// The records are in the database that the program already has. The program imports its driver,
// here github.com/jackc/pgx/v5/stdlib.
func ExampleNewSQL() {
	ctx := context.Background()
	db, err := sql.Open("pgx", "postgres://localhost/shop")
	if err != nil {
		panic(err)
	}
	store := httpidem.NewSQL(db, httpidem.Postgres, "")
	if err := store.CreateTable(ctx); err != nil {
		panic(err)
	}
	go func() {
		for range time.Tick(time.Hour) {
			if _, err := store.Expire(ctx); err != nil {
				log.Print(err)
			}
		}
	}()
	once, err := httpidem.New(store.Hold(), httpidem.Config{Scope: account})
	if err != nil {
		panic(err)
	}
	mux := http.NewServeMux()
	mux.Handle("POST /payments", once(http.HandlerFunc(pay)))
}

// Move from the database to a Hapax server while the service runs.
func ExampleMoving() {
	var store *httpidem.SQL  // the old store
	var client *hapax.Client // a client of the new server
	once, err := httpidem.New(
		httpidem.Moving(store.Hold(), httpidem.Hold(client)),
		httpidem.Config{Scope: account})
	if err != nil {
		panic(err)
	}
	mux := http.NewServeMux()
	mux.Handle("POST /payments", once(http.HandlerFunc(pay)))
}

func pay(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) }

var (
	errNotSent = errors.New("the bank refused the connection")
	errNoReply = errors.New("the bank did not answer")
)

func ExampleNothingDone() {
	failures := []error{errNotSent, errNoReply}
	charge := func(context.Context) (err error) {
		err, failures = failures[0], failures[1:]
		return err
	}
	once, err := httpidem.New(httpidem.MemoryHold(), httpidem.Config{Scope: account})
	if err != nil {
		panic(err)
	}
	h := once(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch err := charge(r.Context()); {
		case errors.Is(err, errNotSent):
			httpidem.NothingDone(r.Context()) // the next request runs
			http.Error(w, "try again", http.StatusServiceUnavailable)
		case err != nil:
			httpidem.OutcomeUnknown(r.Context()) // retries get 409 outcome-unknown
			http.Error(w, "the bank did not answer", http.StatusBadGateway)
		}
	}))
	for range 3 {
		fmt.Println(transfer(h, "k", "5 EUR").Code)
	}
	// Output:
	// 503
	// 502
	// 409
}

func ExampleFromContext() {
	once, err := httpidem.New(httpidem.MemoryLease(), httpidem.Config{Scope: account})
	if err != nil {
		panic(err)
	}
	h := once(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		op, _ := httpidem.FromContext(r.Context())
		// The id is the same in every attempt. A payment service that gets it charges only
		// once, even if the first attempt died after its effect.
		fmt.Println("charge with reference", op.ID[:8], "fence", op.Fence)
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	transfer(h, "k", "5 EUR")
	transfer(h, "k", "5 EUR")
	// Output:
	// charge with reference 625e54fd fence 1
	// charge with reference 625e54fd fence 2
}

func ExampleConfig_observe() {
	counts := map[httpidem.Outcome]int{}
	once, err := httpidem.New(httpidem.Memory(), httpidem.Config{
		SharedScope: true,
		Observe:     func(_ *http.Request, e httpidem.Event) { counts[e.Outcome]++ },
	})
	if err != nil {
		panic(err)
	}
	h := once(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	transfer(h, "k", "5 EUR")
	transfer(h, "k", "5 EUR")
	transfer(h, "two, keys", "5 EUR")
	fmt.Println(counts)
	// Output: map[ran:1 replayed:1 refused:1]
}
