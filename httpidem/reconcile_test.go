package httpidem

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

func init() { behaviours["a reconciler ends an unknown outcome"] = reconciles }

func reconciles(t *testing.T, b *bed) {
	if b.in != operation.Hold {
		return
	}
	paid := Happened(201, http.Header{"location": {"/7"}, "Set-Cookie": {"a=b"}}, []byte("paid"))
	for key, test := range map[string]struct {
		verdict Verdict
		err     error
		want    func(*testing.T, *http.Response)
	}{
		"happened":     {paid, nil, func(t *testing.T, got *http.Response) { wantReply(t, got, 201, "paid", true) }},
		"did-not":      {DidNotHappen(), nil, isReply("second", false)},
		"zero":         {Verdict{}, nil, isProblem(httpop.OutcomeUnknown)},
		"error":        {DidNotHappen(), errStore, isProblem(httpop.OutcomeUnknown)},
		"wrong-status": {Happened(0, nil, nil), nil, isProblem(httpop.OutcomeUnknown)},
	} {
		var first Operation
		send(b.wrap(Config{}, func(_ http.ResponseWriter, r *http.Request) {
			first, _ = FromContext(r.Context())
			OutcomeUnknown(r.Context())
		}), post(key, "a"))
		asked := 0
		c := Config{ReconcileAfter: time.Hour, Reconcile: func(_ context.Context, u Unresolved) (Verdict, error) {
			asked++
			assert.Equal(t, Unresolved{ID: first.ID, Fence: first.Fence, Started: u.Started, Label: "POST /transfers " + key}, u)
			assert.WithinDuration(t, time.Now(), u.Started, time.Hour)
			return test.verdict, test.err
		}}
		wantProblem(t, httpop.OutcomeUnknown, asTold(t, b.wrap(c, says(200, "never")), key))
		assert.Zero(t, asked)
		c.ReconcileAfter = time.Nanosecond
		h := b.wrap(c, says(200, "second"))
		test.want(t, until(t, func() *http.Response { return asTold(t, h, key) }, func(*http.Response) bool { return asked > 0 }))
	}
}

func TestUnknownOutcomesOutlastFinishedOnes(t *testing.T) {
	for name, test := range map[string]struct {
		c        Config
		keptDays time.Duration
	}{
		"default":   {Config{}, 30},
		"Retention": {Config{Retention: 48 * time.Hour}, 30},
		"longest":   {Config{Retention: 30 * 24 * time.Hour}, 30},
		"both":      {Config{Retention: 48 * time.Hour, UnknownRetention: 96 * time.Hour}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &bed{T: t, view: oneView(Hold(calmNetwork(t).client()))}
				h := b.wrap(test.c, says(200, "done"))
				send(b.wrap(test.c, saying(OutcomeUnknown, 502, "")), post("unknown", "a"))
				send(h, post("finished", "a"))
				time.Sleep(test.keptDays*24*time.Hour - time.Hour)
				wantProblem(t, httpop.OutcomeUnknown, asTold(t, h, "unknown"))
				wantReply(t, send(h, post("finished", "a")), 200, "done", name == "longest")
				time.Sleep(2 * time.Hour)
				wantReply(t, send(h, post("unknown", "a")), 200, "done", false)
			})
		})
	}
}
