package dedup_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"

	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/dedup"
)

func ExampleMessage_Key() {
	key, err := dedup.Message{
		Protocol:  "as2",
		SenderID:  "ACME",
		MessageID: "<20261201.0001@acme.example>",
	}.Key()
	fmt.Println(key, err)
	// Output: 4d96b5b27c8c0663881472f624fbb9f2a45f2f50a7507bbffdc1562fb19dc239 <nil>
}

type message struct{ sender, id, body string }

// A queue delivers each message at least once. Here one message comes twice, and another needs
// a second attempt.
func ExampleConsumer_Handle() {
	queue := make(chan message, 10)
	queue <- message{"acme", "1", "ten crates"}
	queue <- message{"acme", "1", "ten crates"} // the sender got no answer, so it sends again
	queue <- message{"acme", "2", "one pallet"}

	attempts := 0
	book := func(ctx context.Context, m message, fence int64) error {
		if attempts++; attempts == 2 {
			return errors.New("the warehouse does not answer")
		}
		fmt.Println("booked:", m.body)
		return nil
	}

	evidence := audit.NewMemory()
	consumer := &dedup.Consumer{
		Store: dedup.NewMemory(dedup.Options{}), // dedup.NewHapax in production
		Audit: evidence,
	}
	ctx := context.Background()
	for len(queue) > 0 {
		m := <-queue
		key, err := dedup.Message{Protocol: "orders", SenderID: m.sender, MessageID: m.id}.Key()
		if err != nil {
			fmt.Println("put aside:", err) // without an id it can never have a key
			continue
		}
		record := audit.Record{Protocol: "orders", MessageID: m.id, Sender: audit.Party{ID: m.sender}}
		outcome, err := consumer.Handle(ctx, key, record, func(ctx context.Context, claim dedup.Claim) error {
			return book(ctx, m, claim.Fence)
		})
		fmt.Println(m.id, outcome, err)
		if !outcome.Done() {
			queue <- m // deliver it again; a real queue waits a little first
		}
	}
	fmt.Println("records:", len(evidence.Records()))
	// Output:
	// booked: ten crates
	// 1 accepted <nil>
	// 1 duplicate <nil>
	// 2 abandoned the warehouse does not answer
	// booked: one pallet
	// 2 accepted <nil>
	// records: 2
}

func ExampleRecordFrom() {
	evidence := audit.NewMemory()
	consumer := &dedup.Consumer{Store: dedup.NewMemory(dedup.Options{}), Audit: evidence}
	_, err := consumer.Handle(context.Background(), "a key", audit.Record{MessageID: "1"},
		func(ctx context.Context, _ dedup.Claim) error {
			record := dedup.RecordFrom(ctx)
			record.Signals = append(record.Signals, audit.Signal{Kind: "receipt", Bytes: []byte("signed")})
			return nil
		})
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s\n", evidence.Records()[0].Signals[0].Bytes)
	// Output: signed
}

// If the effect is in the same database as the store, one commit makes both the effect and the
// accept.
func ExampleSQL_AcceptTx() {
	var db *sql.DB // opened with a driver for PostgreSQL or SQLite
	handle := func(ctx context.Context, key string, m message) (dedup.Outcome, error) {
		// docs: tx
		store := dedup.NewSQL(db, dedup.Postgres, dedup.Options{Table: "bookings_dedup"})
		consumer := &dedup.Consumer{Store: store}
		return consumer.Handle(ctx, key, audit.Record{}, func(ctx context.Context, claim dedup.Claim) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			if _, err := tx.ExecContext(ctx, "INSERT INTO bookings (body) VALUES ($1)", m.body); err != nil {
				return err
			}
			if err := store.AcceptTx(ctx, tx, key, claim.Token); err != nil {
				return err
			}
			return tx.Commit()
		})
		// docs: end
	}
	_ = handle
}

// The system that receives the writes remembers the greatest fence that it has seen. So it can
// refuse a writer whose claim was taken over.
func ExampleClaim_fence() {
	var (
		mu       sync.Mutex
		greatest = map[string]int64{}
	)
	write := func(key string, fence int64) error {
		mu.Lock()
		defer mu.Unlock()
		if fence < greatest[key] {
			return errors.New("a later holder has written")
		}
		greatest[key] = fence
		return nil
	}
	ctx := context.Background()
	store := dedup.NewMemory(dedup.Options{})
	slow, _ := store.Claim(ctx, "k")
	_ = store.Abandon(ctx, "k", slow.Token) // or its lease ends
	next, _ := store.Claim(ctx, "k")
	fmt.Println(write("k", next.Fence))
	fmt.Println(write("k", slow.Fence))
	// Output:
	// <nil>
	// a later holder has written
}
