package upstream

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

// Buffer says how much of a response is read into memory.
type Buffer struct {
	WholeBytes int
	// Reserve asks for memory for a body longer than freeBytes, and may wait briefly. If it returns false, the body
	// is copied to a temporary file, so that the service can finish its response.
	Reserve func(bytes int) bool
	// Insist follows a failed Reserve, and takes the memory anyway. It may wait only if the whole body is in the file.
	Insist func(bytes int, inFile bool)
}

const freeBytes = 16 << 10

// StreamWindowBytes is what HTTP/2 may buffer for a stream that waits for memory. Go's defaults are 1 and 4 MiB.
const StreamWindowBytes = 64 << 10

// fill reads at most one byte more than WholeBytes.
func (b Buffer) fill(c *connection, res *http.Response) (*bytes.Buffer, error) {
	limited := &io.LimitedReader{R: res.Body, N: int64(b.WholeBytes) + 1}
	length, body := int(min(res.ContentLength, int64(b.WholeBytes))), io.Reader(limited)
	head := bytes.NewBuffer(make([]byte, 0, min(max(length, 0), freeBytes)+bytes.MinRead))
	if n, err := head.ReadFrom(io.LimitReader(body, freeBytes)); err != nil || n < freeBytes {
		return head, err
	}
	most, began := length, time.Now()
	if length < 0 {
		most = b.WholeBytes
	}
	if !b.Reserve(most) {
		spooled, inFile := spool(body)
		defer spooled.Close()
		body = spooled
		// A body that is too long may still be in its connection, and the service would give up on it.
		b.Insist(most, inFile && limited.N > 0)
	}
	if time.Since(began) > idleTime { // the service may have counted this time as idle, and be about to close
		c.single = true
	}
	if length >= 0 {
		head.Grow(max(length-freeBytes, 0) + 1 + bytes.MinRead)
	}
	_, err := head.ReadFrom(body)
	return head, err
}

// wholeBody is a body that is all in memory.
type wholeBody struct{ *bytes.Buffer }

func (wholeBody) Close() error { return nil }

// Whole returns the body of a response from Send, unless that is longer than WholeBytes.
func Whole(res *http.Response) (body []byte, whole bool) {
	if b, ok := res.Body.(wholeBody); ok {
		return b.Bytes(), true
	}
	return nil, false
}

// read reads the body of res as b says, and then gives up c.
func (o *Once) read(c *connection, res *http.Response, b Buffer) (*http.Response, error) {
	if res.StatusCode < http.StatusOK {
		_, _ = res.Body.Close(), c.Close()
		return nil, errors.New("the service switched protocols, although the request did not ask for it")
	}
	head, err := b.fill(c, res)
	if err != nil {
		_, _ = res.Body.Close(), c.Close()
		if c.receipts && c.wire.reset.Load() {
			o.note((*findings).lostAnswer)
		}
		if res.StatusCode < http.StatusBadRequest || !c.wire.reset.Load() {
			return nil, fmt.Errorf("the response broke off: %w", err)
		}
		return refusalIn(res, head), nil
	}
	if head.Len() > b.WholeBytes {
		res.Body = &longBody{io.MultiReader(head, res.Body), res.Body, c}
		return res, nil
	}
	_ = res.Body.Close()
	res.Body, res.ContentLength = wholeBody{head}, int64(head.Len())
	if res.Close || c.single {
		_ = c.Close()
	} else {
		o.keep(c)
	}
	return res, nil
}

// refusalIn returns an error response after which the service has reset the connection. It does so by closing
// with a part of the request unread, and its kernel then drops what it has not sent. The status is the
// answer all the same. A body that is known to be incomplete is left out.
func refusalIn(res *http.Response, body *bytes.Buffer) *http.Response {
	if res.ContentLength >= 0 || len(res.TransferEncoding) > 0 || res.ProtoMajor > 1 {
		body.Reset()
		for _, name := range []string{"Content-Length", "Content-Type", "Content-Encoding"} {
			delete(res.Header, name)
		}
	}
	res.Body, res.ContentLength, res.Trailer = wholeBody{body}, int64(body.Len()), nil
	return res
}

// longBody is a body of which a part is still on the connection.
type longBody struct {
	io.Reader
	rest, connection io.Closer
}

func (b *longBody) Close() error { return errors.Join(b.rest.Close(), b.connection.Close()) }
