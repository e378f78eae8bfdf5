package gateway

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// reconciler asks the user's code what became of the operations of a route.
type reconciler struct {
	*route
	transport http.RoundTripper
}

func newReconciler(rt *route) *reconciler {
	return &reconciler{rt, upstream.NewPlain(rt.Reconciler, reconcilerCalls)}
}

var verdicts = map[operation.Ending]operation.Kind{operation.Finished: operation.Done, operation.NothingDone: operation.NotDone}

// ask implements httpop.Service.Reconcile.
func (rc *reconciler) ask(ctx context.Context, id string, seen operation.Record) operation.Verdict {
	v, err := rc.call(ctx, id, seen)
	answer, level := string(v.Kind), slog.LevelInfo
	if err != nil {
		v, answer, level = operation.Verdict{Detail: withoutQuotes(err.Error())}, "unsure", slog.LevelWarn
	}
	rc.g.metrics.reconciled.WithLabelValues(rc.name, answer).Inc()
	rc.g.log.Log(ctx, level, "reconciler", "operation", id, "said", answer, "detail", v.Detail)
	return v
}

func (rc *reconciler) call(ctx context.Context, id string, seen operation.Record) (operation.Verdict, error) {
	to := *rc.Reconciler.URL
	to.Scheme = rc.Reconciler.Scheme()
	r := &http.Request{Method: http.MethodPost, URL: &to, Header: http.Header{
		operationHeader: {id}, fenceHeader: {strconv.FormatInt(seen.Fence, 10)}, startedHeader: {seen.Started.UTC().Format(time.RFC3339Nano)},
		labelHeader:       {escapeBytes(withoutTrace(seen.Label), func(c byte) bool { return c < ' ' || c > '~' || c == '%' })},
		"Accept-Encoding": {"identity"},
	}}
	r = r.WithContext(ctx)
	span := rc.g.beginCall(r, rc.Reconciler, r.Header)
	res, err := rc.transport.RoundTrip(r)
	endCall(span, res)
	if err != nil {
		return operation.Verdict{}, err
	}
	defer res.Body.Close()
	v := operation.Verdict{Kind: verdicts[said(res.Header)], Detail: strconv.Itoa(res.StatusCode) + " " + http.StatusText(res.StatusCode)}
	if v.Kind == "" || res.StatusCode < http.StatusOK {
		return v, fmt.Errorf("%s, without %s: done or nothing-done", v.Detail, outcomeHeader)
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, int64(rc.MaxResponseBytes)+1))
	if v.Kind == operation.Done {
		foldTrailers(res)
		v.Result = rc.result(res, body, len(body) <= rc.MaxResponseBytes)
	}
	return v, err
}

const (
	reconcilerCalls = 4 // at a time, in the background
	longestBackoff  = 10 * time.Minute
	// turnTime is how long a gateway may have an operation to itself. It is longer than a call of the reconciler.
	turnTime = 45 * time.Second
)

// reconcileInBackground asks about the unknown outcomes that no retry comes for, until g is retired. ctx ends the calls that run.
func (g *generation) reconcileInBackground(ctx context.Context) {
	var pause time.Duration
	for _, r := range g.config.Routes {
		if half := min(max(r.ReconcileAfter/2, 100*time.Millisecond), 30*time.Second); r.Reconciler.URL != nil && (pause == 0 || half < pause) {
			pause = half
		}
	}
	for failing := false; pause > 0; {
		select {
		case <-g.retired.Done():
			return
		case <-time.After(pause):
		}
		err := g.reconcileAll(ctx, pause)
		if err != nil && !failing && ctx.Err() == nil {
			g.log.Warn("Cannot reconcile in the background. Retries still ask the reconciler", "reason", err)
		}
		failing = err != nil
	}
}

func (g *generation) reconcileAll(ctx context.Context, shortestBackoff time.Duration) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	places := make(chan struct{}, reconcilerCalls)
	for u, err := range g.store.Unknown(ctx) {
		if err != nil || g.retired.Err() != nil {
			return err
		}
		rt, id := g.routeOfRecord(u.Key, u.AttemptID)
		if rt == nil || u.For < rt.ReconcileAfter {
			continue
		}
		// One key gives this gateway its turn, and then delays the next question of any gateway.
		places <- struct{}{}
		turn := u.Key + ":asked:" + strconv.FormatInt(u.Fence, 10)
		mine, err := g.store.Lock(ctx, turn, turnTime)
		calls.Go(func() {
			defer func() { <-places }()
			if mine {
				_, _ = operation.Reconcile(ctx, rt.service.Operation(id, compat.HTTP{})) // the next scan shows what is left
				_ = g.store.Relock(context.WithoutCancel(ctx), turn, min(max(u.For/2, shortestBackoff), longestBackoff))
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// routeOfRecord returns the route that has begun this attempt, if it has a reconciler, and the id of the operation.
func (g *generation) routeOfRecord(key, attemptID string) (_ *route, id string) {
	for _, rt := range g.routes {
		if rest, ok := strings.CutPrefix(key, rt.Prefix+"{"); ok && rt.Reconciler.URL != nil && operation.IsFrom(rt.service.Origin, attemptID) {
			return rt, strings.TrimSuffix(rest, "}")
		}
	}
	return nil, ""
}

// origin returns a digest of the route and its service, which the gateway puts into each attempt. Keys and labels
// cannot tell two services apart. Nor can the settings alone: each may be http://127.0.0.1:3000 on its own machine.
func (rt *route) origin(machine string) string {
	const digits = 16
	service := []string{rt.name, rt.Service}
	if rt.Service == "" {
		service = append(service, machine, rt.Upstream.URL.String()+rt.Upstream.Socket, fmt.Sprint(rt.Reconciler.URL))
	}
	return digest.Of("hapax-gateway-origin-v1", service...)[:digits]
}

// machineName returns the host name. If that does not name one machine, it returns a name for this process alone.
var machineName = sync.OnceValue(func() string {
	if name, err := os.Hostname(); err == nil && name != "" && !strings.HasPrefix(name, "localhost") {
		return name
	}
	return hapax.NewToken()
})
