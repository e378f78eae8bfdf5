package probe

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// polls is how often a request is repeated while it gets 409. The pauses double, and add up to
// Config.Timeout.
const polls = 10

// prober has what the checks share.
type prober struct {
	Config
	profile profile

	original request  // the first request, which most checks repeat
	first    response // its response
	perRun   int64    // how much one run adds to the count
	distinct bool     // two runs have given different responses
	runTime  time.Duration

	replay, busy *response // a replay and a 409 that a check has seen
	marksReplays bool
}

var errInvisible = errors.New("two different keys got equal responses, so a second run cannot be seen. Give --count-url")

// begin sends the first request.
func (p *prober) begin(ctx context.Context) (err error) {
	p.original = p.request(p.newKey())
	p.perRun, err = p.effects(ctx, func() (err error) {
		if p.first, err = p.send(ctx, p.original); err != nil {
			return err
		}
		switch {
		case p.first.status/100 == 3:
			return fmt.Errorf("the first request got %d with the location %q, and the probe follows no redirect",
				p.first.status, p.first.header.Get("Location"))
		case !p.first.ok():
			return fmt.Errorf("the first request must succeed, but got %s", p.first)
		}
		return nil
	})
	if err == nil && p.CountURL != nil && p.perRun < 1 {
		return errors.New("the first request succeeded, but the count did not grow. It must grow before the service responds")
	}
	p.runTime = p.first.took
	return err
}

// newKey returns a random UUID, because some services take nothing else.
func (p *prober) newKey() string {
	var b [16]byte
	rand.Read(b[:])
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	key := fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
	if p.QuoteKey {
		return `"` + key + `"`
	}
	return key
}

// request returns the user's request with this key, or with none.
func (p *prober) request(key string) request {
	h := http.Header{"User-Agent": {"hapax-probe"}}
	maps.Copy(h, p.Header)
	if key != "" {
		h.Set(p.KeyHeader, key)
	}
	return request{p.Method, p.URL, h, p.Body}
}

func (p *prober) send(ctx context.Context, r request) (response, error) {
	c, err := p.dial(ctx, r.url)
	if err != nil {
		return response{}, err
	}
	return available(c.exchange(r))
}

// available turns a response that says nothing about keys into an error, so that the check is Unknown.
func available(r response, err error) (response, error) {
	if err == nil && (r.status == http.StatusTooManyRequests || r.status == http.StatusServiceUnavailable) {
		err = fmt.Errorf("the service is busy or not available: %s", r)
	}
	return r, err
}

// sendPatiently repeats r while it gets 409.
func (p *prober) sendPatiently(ctx context.Context, r request) (response, error) {
	for left := polls; ; left-- {
		got, err := p.send(ctx, r)
		if err != nil || got.status != http.StatusConflict {
			return got, err
		}
		if left == 0 {
			return got, fails("for %v, retries got no result, but %s", p.Timeout, got)
		}
		if err := pause(ctx, p.Timeout>>left); err != nil {
			return got, err
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// replays fails unless r gets want again. what names the request.
func (p *prober) replays(ctx context.Context, what string, r request, want response) error {
	got, err := p.send(ctx, r)
	if err != nil {
		return err
	}
	return same(what, want, got)
}

func same(what string, want, got response) error {
	if d := difference(want, got); d != "" {
		return fails("%s got another response: %s", what, d)
	}
	return nil
}

func (p *prober) marked(r response) bool {
	return strings.EqualFold(r.header.Get(p.profile.replayHeader), "true")
}

// visible returns an error if a second run would have looked like a replay.
func (p *prober) visible() error {
	if p.CountURL == nil && !p.distinct {
		return errInvisible
	}
	return nil
}

// runs calls do, and fails if the count shows another number of runs than want. Too many runs
// outweigh any error of do: they are what the user most needs to know.
func (p *prober) runs(ctx context.Context, want int64, do func() error) error {
	grown, err := p.effects(ctx, do)
	return checkGrowth(grown, want*p.perRun, err)
}

// checkGrowth takes the results of effects.
func checkGrowth(grown, want int64, err error) error {
	if grown > want || grown < want && err == nil {
		return fails("the count of effects grew by %d, and must grow by %d", grown, want)
	}
	return err
}

// effects calls do, and returns how much the count has grown meanwhile: 0 without a count.
func (p *prober) effects(ctx context.Context, do func() error) (int64, error) {
	before, err := p.count(ctx)
	if err != nil {
		return 0, err
	}
	err = do()
	after, countErr := p.count(ctx)
	if countErr != nil {
		return 0, errors.Join(err, countErr)
	}
	return after - before, err
}

func (p *prober) count(ctx context.Context) (int64, error) {
	if p.CountURL == nil {
		return 0, nil
	}
	r := request{method: http.MethodGet, url: p.CountURL, header: http.Header{}}
	if p.CountURL.Scheme == p.URL.Scheme && p.CountURL.Host == p.URL.Host { // credentials go to no other host
		r.header = p.request("").header
		r.header.Del("Content-Type")
	}
	r.header.Set("Cache-Control", "no-cache")
	got, err := p.send(ctx, r)
	if err != nil {
		return 0, fmt.Errorf("the count of effects: %w", err)
	}
	n, err := strconv.ParseInt(string(bytes.TrimSpace(got.body)), 10, 64)
	if err != nil || !got.ok() {
		return 0, fmt.Errorf("the count of effects must be a number alone, but is %s", got)
	}
	return n, nil
}
