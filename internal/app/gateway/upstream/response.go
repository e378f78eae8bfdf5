package upstream

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// Buffer says how much of a response is read into memory.
type Buffer struct {
	WholeBytes int
	// Reserve is called before more than freeBytes are read, with the most that will be. It may wait.
	Reserve func(bytes int)
}

const freeBytes = 16 << 10

// StreamWindowBytes is what HTTP/2 may buffer for a stream that waits for memory. Go's defaults are 1 and 4 MiB.
const StreamWindowBytes = 64 << 10

// fill reads at most one byte more than WholeBytes.
func (b Buffer) fill(res *http.Response) (*bytes.Buffer, error) {
	length, body := int(min(res.ContentLength, int64(b.WholeBytes))), io.LimitReader(res.Body, int64(b.WholeBytes)+1)
	head := bytes.NewBuffer(make([]byte, 0, min(max(length, 0), freeBytes)+bytes.MinRead))
	if n, err := head.ReadFrom(io.LimitReader(body, freeBytes)); err != nil || n < freeBytes {
		return head, err
	}
	if length < 0 {
		b.Reserve(b.WholeBytes)
	} else {
		b.Reserve(length)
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
	head, err := b.fill(res)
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
