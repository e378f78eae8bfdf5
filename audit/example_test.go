package audit_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hapaxkv/hapax/audit"
)

func ExampleFile() {
	dir, err := os.MkdirTemp("", "")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	ctx, path := context.Background(), filepath.Join(dir, "evidence.jsonl")
	key := "orders/acme/1" // the key of the message
	receipt := &audit.Record{
		ID:        audit.RecordID(key, "receipt"),
		Time:      time.Date(2026, 3, 14, 9, 26, 53, 0, time.UTC),
		Protocol:  "orders",
		Direction: audit.Outbound,
		MessageID: "receipt-1",
		Sender:    audit.Party{Type: "name", ID: "warehouse"},
		Receiver:  audit.Party{Type: "name", ID: "acme"},
		References: []audit.Reference{
			{Kind: "receipt-of", MessageID: "1"},
		},
		Signals: []audit.Signal{{Kind: "receipt", Bytes: []byte("signed")}},
		Outcome: audit.Accepted,
	}

	write := func() error {
		// docs: file
		sink, err := audit.OpenFile(path)
		if err != nil {
			return err // audit.ErrLocked if another process has the file open
		}
		defer sink.Close()
		if err := sink.Record(ctx, receipt); err != nil {
			return err
		}
		return sink.Record(ctx, receipt) // a retry does not store it again
		// docs: end
	}
	if err := write(); err != nil {
		panic(err)
	}

	evidence, err := os.ReadFile(path)
	fmt.Printf("%s%v\n", evidence, err)
	// Output:
	// {"record_id":"9d6e64e419625798fff00d0f24d21cc36cefb5dd8adae9977657d74164f2a254","time":"2026-03-14T09:26:53Z","protocol":"orders","direction":"outbound","message_id":"receipt-1","sender":{"type":"name","id":"warehouse"},"receiver":{"type":"name","id":"acme"},"references":[{"kind":"receipt-of","message_id":"1"}],"signals":[{"kind":"receipt","bytes":"c2lnbmVk"}],"outcome":"accepted"}
	// <nil>
}

func ExampleLines() {
	file, err := os.Open("testdata/everything.jsonl")
	if err != nil {
		panic(err)
	}
	defer file.Close()
	for r, err := range audit.Lines(file) {
		if err != nil {
			panic(err)
		}
		fmt.Println(r.MessageID, r.Outcome, r.Signals[0].Bytes)
	}
	// Output: message-1 accepted [0 255 10 34]
}

// Use Counted if evidence is useful, but its loss must not stop the work.
func ExampleCounted() {
	sink := audit.NewCounted(audit.NewMemory(), func(r *audit.Record, err error) {
		fmt.Println("no evidence:", r.ID, err)
	})
	err := sink.Record(context.Background(), &audit.Record{ID: "a"})
	fmt.Println(err, sink.Recorded(), sink.Failed())
	// Output:
	// no evidence: a audit: invalid record: no time
	// <nil> 0 1
}
