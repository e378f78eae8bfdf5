package upstream

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func withLength(body string) string {
	return fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

func chunked(body string) string {
	return fmt.Sprintf("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(body), body)
}

// recordAll is a Recorder that reads to the end.
func recordAll(_ *http.Response, body io.Reader) (io.Reader, int) {
	all, _ := io.ReadAll(body)
	return bytes.NewReader(all), len(all)
}

func TestAResponseArrivesWholeAndPaysForItsMemory(t *testing.T) {
	const wholeBytes = 30_000
	for name, c := range map[string]struct {
		frame           func(string) string
		bytes           int
		records, scarce bool
		noDisk          bool
		want            string
	}{
		"short":                      {frame: withLength, bytes: freeBytes},
		"short, in chunks":           {frame: chunked, bytes: freeBytes},
		"long":                       {frame: withLength, bytes: 20_000, want: "reserve 20000;"},
		"long, in chunks":            {frame: chunked, bytes: 20_000, want: "reserve 30000;"},
		"just whole":                 {frame: chunked, bytes: wholeBytes, want: "reserve 30000;"},
		"too long":                   {frame: withLength, bytes: 40_000, want: "reserve 30000;"},
		"too long, in chunks":        {frame: chunked, bytes: 40_000, want: "reserve 30000;"},
		"no memory":                  {frame: withLength, bytes: 20_000, scarce: true, want: "reserve 20000;insist, in a file: true;"},
		"no memory, and too long":    {frame: chunked, bytes: 40_000, scarce: true, want: "reserve 30000;insist, in a file: false;"},
		"no memory, and no disk":     {frame: chunked, bytes: 20_000, scarce: true, noDisk: true, want: "reserve 30000;insist, in a file: false;"},
		"recorded":                   {frame: chunked, bytes: 20_000, records: true, want: "record;reserve 20000;"},
		"recorded, without memory":   {frame: chunked, bytes: 20_000, records: true, scarce: true, noDisk: true, want: "record;reserve 20000;insist, in a file: true;"},
		"not recorded with a length": {frame: withLength, bytes: 1, records: true},
	} {
		t.Run(name, func(t *testing.T) {
			body := strings.Repeat("0123456789", c.bytes)[:c.bytes]
			inBubble(t, answering(likeGo, c.frame(body)), func(t *testing.T, f *fake) {
				if c.noDisk {
					t.Setenv("TMPDIR", t.TempDir()+"/missing")
				}
				call, steps := newCall(t.Context(), f.once, "a"), ""
				call.Buffer = Buffer{
					WholeBytes: wholeBytes,
					Reserve:    func(bytes int) bool { steps += fmt.Sprintf("reserve %d;", bytes); return !c.scarce },
					Insist:     func(_ int, inFile bool) { steps += fmt.Sprintf("insist, in a file: %t;", inFile) },
				}
				if c.records {
					call.Buffer.Record = func(res *http.Response, body io.Reader) (io.Reader, int) {
						steps += "record;"
						return recordAll(res, body)
					}
				}
				res := answerTo(t, call)
				require.Equal(t, c.want, steps)
				stored, whole := Whole(res)
				require.Equal(t, c.bytes <= wholeBytes, whole)
				require.Equal(t, whole, string(stored) == body)
				start, taken := Take(res)
				require.Equal(t, whole, taken)
				require.True(t, body == string(start)+bodyOf(t, res), "the client gets the body")
			})
		})
	}
}

func TestTheBodyOfAnotherResponseIsNotWhole(t *testing.T) {
	_, whole := Whole(&http.Response{Body: http.NoBody})
	require.False(t, whole)
}

// The service has counted the wait as idle time, and closes the connection just as the next request arrives.
func TestAConnectionEndsAfterALongWaitForMemory(t *testing.T) {
	inBubble(t, likeGo, func(t *testing.T, f *fake) {
		f.next <- thenClosing(2*idleTime+1, answering(nil, withLength(strings.Repeat("a", freeBytes+1))))
		call := newCall(t.Context(), f.once, "a")
		call.Buffer = Buffer{WholeBytes: 1 << 20, Reserve: func(int) bool { time.Sleep(2 * idleTime); return true }}
		answerTo(t, call)
		pay(t, f.once)
	})
}

// A service with one thread may wait for that close.
func TestAConnectionThatCarriesNoOtherRequestEndsAtOnce(t *testing.T) {
	for _, usual := range []behaviour{likePuma, answering(likeGo, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")} {
		inBubble(t, usual, func(t *testing.T, f *fake) {
			pay(t, f.once)
			synctest.Wait()
			require.Zero(t, f.open.Load())
		})
	}
}

func TestWhatIsNoWholeResponseIsUnknown(t *testing.T) {
	for name, c := range map[string]struct {
		response string
		watch    func(*http.Response)
	}{
		"another protocol":        {response: switched},
		"half of a body":          {response: "HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nhalf"},
		"half of an error":        {response: "HTTP/1.1 401 No\r\nContent-Length: 8\r\n\r\nhalf"},
		"chunks without an end":   {response: strings.TrimSuffix(chunked("half"), "0\r\n\r\n")},
		"a body that Watch fails": {chunked("all"), func(res *http.Response) { res.Body = io.NopCloser(iotest.ErrReader(errStale)) }},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, likeGthread, func(t *testing.T, f *fake) {
				f.next <- thenClosing(time.Second, answering(nil, c.response))
				call := newCall(t.Context(), f.once, "a")
				call.Buffer.Watch = c.watch
				_, err := drive(call, granted{})
				requireUnknown(t, err)
				f.next <- restarting(closing)
				require.NoError(t, send(f.once, "a"), "receipts still count")
			})
		})
	}
}

// A service that closes with a part of the request unread makes its kernel reset the connection.
func TestAResetCutsAnAnswerOff(t *testing.T) {
	for name, c := range map[string]struct {
		response, body string
		unknown        bool
	}{
		"an error with a length":    {response: "HTTP/1.1 401 No\r\nContent-Length: 50\r\n\r\nlogin"},
		"an error in chunks":        {response: "HTTP/1.1 401 No\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nlogin\r\n"},
		"an error without a length": {response: "HTTP/1.0 401 No\r\n\r\nlogin", body: "login"},
		"a success":                 {response: "HTTP/1.0 200 OK\r\n\r\nhalf", unknown: true},
	} {
		t.Run(name, func(t *testing.T) {
			f, headRead := newFake(t, false, likeGunicorn), make(chan struct{})
			f.next <- func(f *fake, conn net.Conn, r *http.Request) bool {
				answering(nil, c.response)(f, conn, r)
				<-headRead
				return resetting(f, conn, r)
			}
			call := newCall(t.Context(), f.once, "a")
			call.Buffer.Watch = func(*http.Response) { close(headRead) }
			if _, err := drive(call, granted{}); c.unknown {
				requireUnknown(t, err)
			} else {
				require.NoError(t, err)
				require.Equal(t, 401, call.Response.StatusCode)
				require.NotContains(t, call.Response.Header, "Content-Length")
				require.Equal(t, c.body, bodyOf(t, call.Response))
			}
			pay(t, f.once)
			require.Zero(t, f.expects.Load(), "a body that is sent with the head causes no reset")
		})
	}
}

func TestAResetCutsAnErrorOverHTTP2Off(t *testing.T) {
	headRead := make(chan struct{})
	s := startGo(t, func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "log", http.StatusUnauthorized)
		_ = http.NewResponseController(w).Flush()
		<-headRead
		resetting(nil, r.Context().Value(connKey{}).(net.Conn), r)
	})
	call := newCall(t.Context(), onceFor(t, "h2c", s.Listener), "")
	call.Buffer.Watch = func(*http.Response) { close(headRead) }
	res := answerTo(t, call)
	require.Equal(t, 401, res.StatusCode)
	require.Empty(t, bodyOf(t, res))
	require.NotContains(t, res.Header, "Content-Type")
}

func TestRetryAfter(t *testing.T) {
	now := time.Unix(1e9, 0).UTC()
	for text, want := range map[string]time.Duration{
		"": 0, "soon": 0, "-1": 0, "7": 7 * time.Second, "99999999999999": math.MaxInt32 * time.Second,
		now.Add(time.Minute).Format(http.TimeFormat): time.Minute, now.Add(-time.Minute).Format(http.TimeFormat): 0,
	} {
		require.Equal(t, want, RetryAfter(http.Header{"Retry-After": {text}}, now), text)
	}
}
