// Package probe checks from outside whether an HTTP service runs each Idempotency-Key once.
//
// It assumes nothing about the service but a profile. It says that a check holds only if a second
// run would have been visible: in a count of effects, or in responses that differ from run to run.
// It never follows a redirect, and it sends no request that Plan has not counted.
package probe

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"
)

// Config describes the service and a request that it accepts.
type Config struct {
	URL     *url.URL
	Method  string
	Header  http.Header
	Body    []byte
	Profile string // ietf, stripe or acp

	KeyHeader string
	QuoteKey  bool // send the key as a quoted string

	OtherBody   []byte      // another valid body, or nil
	OtherCaller http.Header // headers that replace those in Header to make another caller, or nil
	CountURL    *url.URL    // answers GET with the number of effects so far, or nil

	Parallel int           // requests that are sent at once
	Timeout  time.Duration // for one response, and for an operation that is in progress
	TLS      *tls.Config

	dialPlain func(ctx context.Context, network, addr string) (net.Conn, error) // nil, except in tests without sockets
}

// MaxParallel is the limit of Config.Parallel. The probe is no load test.
const MaxParallel = 100

// Verdict is what a check has found.
type Verdict string

// The verdicts.
const (
	Holds   Verdict = "holds"
	Fails   Verdict = "fails"
	Unknown Verdict = "unknown" // the check ran, and could not tell
	Skipped Verdict = "skipped" // the check did not apply
)

// Result is the outcome of one check. Detail can contain text from the service.
type Result struct {
	Check   string  `json:"check"`
	Verdict Verdict `json:"verdict"`
	Detail  string  `json:"detail"`
}

// Validate returns the first mistake in c.
func (c Config) Validate() error {
	if _, ok := profiles[c.Profile]; !ok {
		return fmt.Errorf("the profile must be ietf, stripe or acp, not %q", c.Profile)
	}
	switch {
	case !isToken(c.Method):
		return fmt.Errorf("%q is no HTTP method", c.Method)
	case !isToken(c.KeyHeader):
		return fmt.Errorf("%q is no name of a header", c.KeyHeader)
	case c.Header.Values(c.KeyHeader) != nil || c.OtherCaller.Values(c.KeyHeader) != nil:
		return fmt.Errorf("leave out the header %s: the probe makes its own keys", c.KeyHeader)
	case c.OtherBody != nil && sameBody(c.Body, c.OtherBody):
		return errors.New("the other body must differ from the first")
	case c.OtherCaller != nil && !changes(c.Header, c.OtherCaller):
		return errors.New("the headers of the other caller must differ from those of the first")
	case c.Parallel < 2 || c.Parallel > MaxParallel:
		return fmt.Errorf("the number of requests at once must be 2 to %d", MaxParallel)
	case c.Timeout <= 0:
		return errors.New("the time limit must be positive")
	}
	return nil
}

// Plan returns how many requests Run sends to c.URL at most, and how many of them a correct service
// runs.
func (c Config) Plan() (requests, operations int) {
	const patient = 1 + polls // a request that is repeated while it gets 409
	// The first request, new-key, repeat, concurrent, no-key, client-leaves.
	requests = 1 + 1 + (patient + 1) + (c.Parallel + patient) + 1 + 2*(1+2*patient)
	operations = 5
	if profiles[c.Profile].noKey.status == 0 {
		operations++
	}
	if c.OtherBody != nil {
		requests += 2
	}
	if c.OtherCaller != nil {
		requests += 2
		operations++
	}
	return requests, operations
}

// Run makes the checks one after another, and passes each result to report. It returns an error if
// ctx ends, or if the first request does not succeed. c must be valid.
func Run(ctx context.Context, c Config, report func(Result)) error {
	p := &prober{Config: c, profile: profiles[c.Profile]}
	if err := p.begin(ctx); err != nil {
		return err
	}
	for _, check := range checks {
		verdict, detail := judge(check.run(p, ctx))
		if err := ctx.Err(); err != nil {
			return err
		}
		report(Result{check.name, verdict, detail})
	}
	return nil
}

// finding is an error that ends a check with a verdict. Any other error means Unknown.
type finding struct {
	verdict Verdict
	detail  string
}

func (f finding) Error() string { return f.detail }

func fails(format string, args ...any) error { return finding{Fails, fmt.Sprintf(format, args...)} }

func skipped(why string) error { return finding{Skipped, why} }

func judge(holds string, err error) (Verdict, string) {
	var f finding
	switch {
	case err == nil:
		return Holds, holds
	case errors.As(err, &f):
		return f.verdict, f.detail
	}
	return Unknown, err.Error()
}
