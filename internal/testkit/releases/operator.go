package releases

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os/exec"
	"slices"
	"time"
)

// operator runs hapax ops and hapax inbox on the store of a gateway. After an error it does nothing more.
type operator struct {
	Gateway
	ctx context.Context
	err error
}

func (o *operator) run(args ...string) (output []byte) {
	if o.err != nil {
		return nil
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(o.ctx, o.Program, append(args, "--store", o.Store)...)
	cmd.Env, cmd.Stderr = []string{}, &stderr
	output, err := cmd.Output()
	if err != nil {
		o.err = fmt.Errorf("hapax %q: %w: %s%s", args, err, output, &stderr)
	}
	return output
}

func (o *operator) read(into any, args ...string) {
	output := o.run(append(args, "--json")...)
	o.err = cmp.Or(o.err, json.Unmarshal(output, into))
}

func (o *operator) await(what string, done func() bool) {
	for end := time.Now().Add(patience); !done() && o.err == nil; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			o.err = fmt.Errorf("still waiting for %s", what)
		}
	}
}

// storedEvent is an event as hapax inbox prints it.
type storedEvent struct {
	ID, Route, Type, State, Problem string
	SenderID                        string `json:"sender_id"`
	OperationID                     string `json:"operation_id"`
	Received                        time.Time
	Erased, Running                 bool
	BodyBytes                       int `json:"body_bytes"`
	AttemptCount                    int `json:"attempt_count"`
	Attempts                        []struct {
		Status int
		Answer string
	}
	Request struct {
		Method, URI, Body string
		Header            http.Header
	}
}

// events returns all events by the sender's id. An erased event has lost that, and has its own.
func (o *operator) events() map[string]storedEvent {
	var list []storedEvent
	o.read(&list, "inbox", "list")
	all := map[string]storedEvent{}
	for _, e := range list {
		all[cmp.Or(e.SenderID, e.ID)] = e
	}
	return all
}

// awaitEvents waits until no delivery runs, and each event is settled.
func (o *operator) awaitEvents(what string, settled func(storedEvent) bool) {
	o.await(what, func() bool {
		return !slices.ContainsFunc(slices.Collect(maps.Values(o.events())), func(e storedEvent) bool { return e.Running || !settled(e) })
	})
}

func (o *operator) noteInbox(a Answers, when string) {
	events := o.events()
	a.Note("events "+when, len(events))
	for name, e := range events {
		var statuses []int
		for _, attempt := range e.Attempts {
			statuses = append(statuses, attempt.Status)
		}
		a.Note("event "+name+" "+when, e.Route, e.Type, e.State, "erased", e.Erased, "bytes", e.BodyBytes, "attempts", e.AttemptCount, statuses, e.OperationID)
	}
	var routes []struct {
		Route                             string
		Waiting, Dead, Delivered, Dropped int
		Paused                            bool
	}
	o.read(&routes, "inbox", "status")
	for _, r := range routes {
		a.Note("inbox "+r.Route+" "+when, fmt.Sprintf("%+v", r))
	}
}

func (o *operator) noteRequest(a Answers, senderID string) {
	var e storedEvent
	o.read(&e, "inbox", "show", senderID)
	a.Note("request of "+senderID, e.Request.Method, e.Request.URI, e.Request.Header.Get("Content-Type"), e.Attempts, e.Request.Body)
}

// storedOperation is an operation as hapax ops prints it.
type storedOperation struct {
	Key, Mode, State, Label, Fence string
	Response                       struct {
		Status int
		Body   string
	}
	Reconciler struct{ Said, Detail string }
}

func (o *operator) operation(key string) (found storedOperation) {
	o.read(&found, "ops", "show", "--caller", "alice", "--idempotency-key", key)
	return found
}

func (o *operator) noteOperations(a Answers) {
	for _, key := range []string{"paid", "erased", "unknown", "resolved", "reconciled", "unsure"} {
		found := o.operation(key)
		a.Note("operation "+key, found.Mode, found.State, found.Label, found.Fence, found.Response, found.Reconciler)
	}
	var open []storedOperation
	o.read(&open, "ops", "list")
	for _, found := range open {
		a.Note("open operation "+found.Key, found.Mode, found.State, found.Label)
	}
}
