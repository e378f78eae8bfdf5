package upstream

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Only a 417 in place of the receipt says that no handler has run. TestWhatIsSentAgain has that one.
func TestAnyOtherAnswerIsNotSentAgain(t *testing.T) {
	for name, c := range map[string]struct {
		usual, answer behaviour
		body          string
		status        int
	}{
		"417 without Expect":    {likeGo, answering(nil, empty(417)), "a", 417},
		"417 without a body":    {likeGunicorn, answering(nil, empty(417)), "", 417},
		"417 after a receipt":   {likeGunicorn, answering(nil, empty(417)), "a", 417},
		"201 without a receipt": {likeGunicorn, after(writing(empty(201)), silent), "a", 201},
		"402 without a receipt": {likeGunicorn, after(writing(empty(402)), silent), "a", 402},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, c.usual, func(t *testing.T, f *fake) {
				f.next <- c.answer
				require.Equal(t, c.status, answerTo(t, newCall(t.Context(), f.once, c.body)).StatusCode)
			})
		})
	}
}

func TestHowLongARequestWaitsForAServiceThatIsDown(t *testing.T) {
	const longestPause = 160 * time.Millisecond
	for name, c := range map[string]struct {
		prepare func(*testing.T, *Call)
		want    time.Duration
	}{
		"at most 5 s":                     {func(*testing.T, *Call) {}, maxPatience},
		"half of a short timeout":         {func(_ *testing.T, c *Call) { c.Once.options.Timeout = 2 * time.Second }, time.Second},
		"a caller that retries by itself": {func(_ *testing.T, c *Call) { c.Waits = false }, 0},
		"in a long outage":                {func(_ *testing.T, c *Call) { _ = send(c.Once, "a") }, 0},
		"until it is given up": {func(t *testing.T, c *Call) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			t.Cleanup(cancel)
			c.Request = c.Request.WithContext(ctx)
		}, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, likeGo, func(t *testing.T, f *fake) {
				f.down.Store(true)
				call := newCall(t.Context(), f.once, "a")
				c.prepare(t, call)
				require.InDelta(t, c.want, timed(call.Connect), float64(longestPause))
				require.Equal(t, NotSent, call.Verdict)
				require.ErrorIs(t, call.Err, syscall.ECONNREFUSED)
				require.Regexp(t, "^the service has not begun the request: ", call.Err, "the inbox looks for these words")
			})
		})
	}
}

func TestAnswersToOthersDoNotProlongTheWaitOfARequest(t *testing.T) {
	inBubble(t, likeGo, func(t *testing.T, f *fake) {
		pay(t, f.once)
		f.down.Store(true)
		took := make(chan time.Duration, 1)
		go func() { took <- timed(newCall(t.Context(), f.once, "a").Connect) }()
		for range 4 * maxPatience / idleTime {
			time.Sleep(idleTime / 2)
			pay(t, f.once)
		}
		require.Less(t, <-took, maxPatience+time.Second)
	})
}

// The inbox counts an attempt only if the request can be the cause.
func TestARequestThatWasDeclinedOnceCountsAsSent(t *testing.T) {
	inBubble(t, likeGunicorn, func(t *testing.T, f *fake) {
		f.next <- after(writing(empty(417)), silent)
		call := newCall(t.Context(), f.once, "a")
		for _, lease := range []Lease{granted{}, closingAtTheWrite(f)} {
			call.Connect()
			call.Offer(lease)
		}
		f.down.Store(true)
		call.Connect()
		require.Equal(t, NotBegun, call.Verdict)
	})
}

func TestARequestThatIsGivenUpTakesNoConnection(t *testing.T) {
	inBubble(t, likeUvicorn, func(t *testing.T, f *fake) {
		pay(t, f.once)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		call := newCall(ctx, f.once, "a")
		require.False(t, call.Reuse())
		call.Connect()
		require.Equal(t, NotSent, call.Verdict)
	})
}

// closingAtTheWrite is a lease that lets the service close its newest connection just before the head is written.
func closingAtTheWrite(f *fake) *scripted {
	var checks atomic.Int64
	return &scripted{lapsed: func() bool {
		if checks.Add(1) == 2 { // the first is Offer's own
			f.newest.Load().Close()
		}
		return false
	}}
}

func TestARequestThatTheKernelHasRejectedIsNotSent(t *testing.T) {
	for _, bodyBytes := range []int{1, shortBodyBytes + 1} {
		inBubble(t, likeGo, func(t *testing.T, f *fake) {
			call, lease := newCall(t.Context(), f.once, strings.Repeat("a", bodyBytes)), closingAtTheWrite(f)
			lease.stale = func() bool { return true }
			call.Connect()
			call.Offer(lease)
			require.Equal(t, Unconnected, call.Verdict)
		})
	}
}

// A service that is stopping closes its idle connections one by one.
func TestARetryTakesNoIdleConnection(t *testing.T) {
	inBubble(t, thenClosing(time.Hour, likeUvicorn), func(t *testing.T, f *fake) {
		first, second := newCall(t.Context(), f.once, "a"), newCall(t.Context(), f.once, "a")
		first.Connect()
		second.Connect()
		answerTo(t, first)
		answerTo(t, second)
		_, err := drive(newCall(t.Context(), f.once, "a"), closingAtTheWrite(f))
		require.NoError(t, err)
		require.EqualValues(t, 3, f.runs.Load())
	})
}

func TestAnUntrustedCertificateGetsNoSecondTry(t *testing.T) {
	f := newFake(t, true, likeGo)
	f.once.transport.TLSClientConfig.RootCAs = x509.NewCertPool()
	call := newCall(t.Context(), f.once, "a")
	call.Connect()
	require.Equal(t, NotSent, call.Verdict)
	require.ErrorContains(t, call.Err, "unknown authority")
	require.Equal(t, 1, call.failures)
}

func TestOnlyAnAlertAboutACertificateProvesThatNothingHasBegun(t *testing.T) {
	alert := func(op, text string) error { return &net.OpError{Op: op, Err: errors.New(text)} }
	require.True(t, certificateRefused(alert("remote error", "tls: certificate required")))
	require.False(t, certificateRefused(alert("remote error", "tls: internal error")))
	require.False(t, certificateRefused(alert("local error", "tls: bad certificate")))
}

// ReverseProxy would send the receipt on to a client that has not asked for it.
func TestTheCallersTraceHearsNoReceipt(t *testing.T) {
	inBubble(t, likePuma, func(t *testing.T, f *fake) {
		trace := &httptrace.ClientTrace{Got1xxResponse: func(status int, _ textproto.MIMEHeader) error {
			t.Error("the caller has heard", status)
			return nil
		}}
		require.NoError(t, sendWith(httptrace.WithClientTrace(t.Context(), trace), f.once, "a"))
	})
}
