package downstream

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
)

// Upload is the body of a request. It may take any time, but must not stall.
type Upload struct {
	io.ReadCloser // nil until the gateway begins to read
	conn          *Conn
	control       http.ResponseController
	timeout       time.Duration
	http1         bool
	ended         atomic.Bool
	stalled       atomic.Bool
	endErr        error        // with which the body has ended
	previewed     bytes.Buffer // the start of the body, which Read returns again

	// The body of a protected request must also keep a pace: owedBytes must arrive while reads wait for timeLeft.
	owedBytes int
	timeLeft  time.Duration

	mu       sync.Mutex
	detached bool // the body or the handler has ended
}

// Open reads nothing yet. began is when the handler has begun.
func (u *Upload) Open(conn *Conn, control http.ResponseController, r *http.Request, began time.Time, timeout time.Duration) {
	u.conn, u.control, u.timeout, u.http1 = conn, control, timeout, r.ProtoMajor == 1
	if r.ContentLength != 0 && u.http1 { // net/http reads the body even of a refused request
		_ = u.control.SetReadDeadline(began.Add(timeout))
	}
}

// Paced returns the body of a protected request, which the gateway holds in memory or in a file.
func (u *Upload) Paced(body io.ReadCloser) io.Reader { return u.begin(body, paceBytes) }

// Passing returns the body that the service gets of a request that passes.
func (u *Upload) Passing(r *http.Request) io.ReadCloser {
	if r.ContentLength > 0 || r.ContentLength < 0 && u.http1 || u.previewed.Len() > 0 { // a stream of HTTP/2 may pause
		return u.begin(r.Body, 0)
	}
	return r.Body
}

// Stalled reports whether the body has ended because it did not arrive in time.
func (u *Upload) Stalled() bool { return u.stalled.Load() }

// Lingers reports whether an HTTP/1 client may still be sending a body that is not worth waiting for.
// To keep the connection, net/http would read the rest first, even while the service reads it too.
func (u *Upload) Lingers(r *http.Request) bool {
	const shortBytes = 64 << 10
	short := u.ReadCloser == nil && r.ContentLength > 0 && r.ContentLength <= shortBytes && !r.Close
	return u.http1 && r.ContentLength != 0 && !u.ended.Load() && !short
}

// begin returns u as the reader of body. owedBytes must arrive in each timeout. With 0, any byte is enough.
func (u *Upload) begin(body io.ReadCloser, owedBytes int) *Upload {
	u.ReadCloser, u.owedBytes, u.timeLeft = body, owedBytes, u.timeout
	if u.http1 && u.endErr == nil {
		u.conn.renewBytes.Store(int64(max(owedBytes, 1)))
	}
	return u
}

// Preview returns a reader of body, whose bytes Read returns again. It must be limited, because it keeps them in memory.
func (u *Upload) Preview(body io.ReadCloser) io.Reader {
	return io.TeeReader(readerFunc(u.begin(body, paceBytes).readOn), &u.previewed)
}

// ReadAhead returns the start of the body. Read still returns all of the body, and any error with which it ends.
// If reserve refuses the memory for so many bytes, the error is memory.ErrNoMemory.
func (u *Upload) ReadAhead(body io.ReadCloser, wantedBytes int, reserve func(bytes int) bool) ([]byte, error) {
	const stepBytes = 32 << 10
	start := &u.previewed
	for start.Len() < wantedBytes {
		step := min(stepBytes, wantedBytes-start.Len())
		if !reserve(start.Len() + step) {
			return nil, memory.ErrNoMemory
		}
		if _, err := io.CopyN(start, readerFunc(u.begin(body, 0).readOn), int64(step)); err == io.EOF {
			break
		} else if err != nil {
			return nil, ErrUnread
		}
	}
	return start.Bytes(), nil
}

// ErrUnread says that a body has broken off, or that nobody has read it to its end.
var ErrUnread = errors.New("the request has ended before the service has taken its whole body")

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// Read implements io.Reader. The transport may call it after the handler has returned.
func (u *Upload) Read(p []byte) (int, error) {
	if u.previewed.Len() == 0 {
		return u.readOn(p)
	}
	n, err := u.previewed.Read(p)
	if u.previewed.Len() == 0 {
		u.previewed = bytes.Buffer{} // an empty buffer would keep its memory until the request ends
	}
	return n, err
}

func (u *Upload) readOn(p []byte) (int, error) {
	// The transport reads once more after the last byte. If the response has begun by then, net/http has closed the
	// body, and its error would make the transport close the connection that carries the response.
	if u.endErr != nil {
		return 0, u.endErr
	}
	deadline := time.Now().Add(u.timeLeft)
	u.setDeadline(deadline)
	n, err := u.ReadCloser.Read(p)
	if u.owedBytes > 0 && err == nil {
		if u.owedBytes, u.timeLeft = u.owedBytes-n, time.Until(deadline); u.conn.renewed.Swap(false) || u.owedBytes <= 0 {
			u.owedBytes, u.timeLeft = paceBytes, u.timeout
		}
	}
	if !u.http1 { // its deadline ends the body even while nothing is read
		u.setDeadline(time.Time{})
	}
	if err != nil { // with HTTP/1, a later deadline would cancel the request
		u.endErr = err
		u.ended.Store(true)
		u.stalled.CompareAndSwap(false, errors.Is(err, os.ErrDeadlineExceeded))
		u.Detach()
	}
	return n, err
}

func (u *Upload) setDeadline(t time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.detached {
		_ = u.control.SetReadDeadline(t)
	}
}

// Detach must be called when the handler returns, because the connection may then carry another request.
func (u *Upload) Detach() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.ReadCloser != nil && !u.detached {
		u.detached = true
		u.conn.renewBytes.Store(0)
	}
}
