package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/dedup"
)

type worker struct {
	inbox    inbox
	consumer *dedup.Consumer
	api      string
	client   *http.Client
	out      io.Writer
}

// pause is the time between two checks of the inbox, and so between two attempts to handle a
// message.
const pause = time.Second

func (w *worker) work(ctx context.Context) error {
	for {
		messages, err := w.inbox.receive()
		if err != nil {
			return err
		}
		for _, m := range messages {
			if ctx.Err() != nil {
				return nil
			}
			if err := w.handle(ctx, m); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}

// handle handles a message and acknowledges it when it is done. Otherwise the message is
// delivered again.
func (w *worker) handle(ctx context.Context, m message) error {
	// Another subscriber of these messages needs another Prefix or Protocol. With the same key it would never run.
	key, err := dedup.Message{Protocol: "payments", MessageID: m.id}.Key()
	if err != nil {
		return err
	}
	record := audit.Record{Protocol: "payments", MessageID: m.id}
	outcome, err := w.consumer.Handle(ctx, key, record, func(ctx context.Context, _ dedup.Claim) error {
		return w.pay(ctx, key, m.body)
	})
	if outcome.Done() {
		if err := w.inbox.acknowledge(m); err != nil {
			return err
		}
	}
	if err != nil {
		fmt.Fprintf(w.out, "%s: %v: %v\n", m.id, outcome, err)
	} else {
		fmt.Fprintf(w.out, "%s: %v\n", m.id, outcome)
	}
	return nil
}

// pay sends the payment to the API. If a worker dies after the payment and before the accept,
// the message is delivered again. The API recognises the payment by its key.
func (w *worker) pay(ctx context.Context, key string, body []byte) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, w.api, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Idempotency-Key", key)
	response, err := w.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusCreated:
		return nil
	case http.StatusBadRequest, http.StatusUnprocessableEntity:
		// The API would refuse it every time. This is a final result too, so it goes into the
		// audit record.
		record := dedup.RecordFrom(ctx)
		record.Outcome, record.Detail = audit.Rejected, http.StatusText(response.StatusCode)
		return nil
	}
	return fmt.Errorf("the API answered %s", response.Status)
}
