package gziptime

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	unary  = http.Header{"Content-Type": {"application/proto"}, "Content-Encoding": {"gzip"}}
	stream = http.Header{"Content-Type": {"application/connect+proto"}, "Connect-Content-Encoding": {"gzip"}}
	web    = http.Header{"Content-Type": {"application/grpc-web+proto"}, "Grpc-Encoding": {"gzip"}}
)

func compress(message []byte, timeSec uint32) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.NoCompression)
	w.ModTime = time.Unix(int64(timeSec), 0)
	w.Write(message)
	w.Close()
	return b.Bytes()
}

func frame(flags byte, content []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{flags}, uint32(len(content))), content...)
}

func TestWhichBytesAreATime(t *testing.T) {
	timed, zero := compress([]byte("pay"), 0x01020304), compress([]byte("pay"), 0)
	for name, c := range map[string]struct {
		header     http.Header
		body, want []byte
	}{
		"unary":                  {unary, timed, zero},
		"a stream":               {stream, frame(1, timed), frame(1, zero)},
		"gRPC-Web":               {web, frame(1, timed), frame(1, zero)},
		"several frames":         {stream, slices.Concat(frame(1, zero), frame(0, timed), frame(1, timed)), slices.Concat(frame(1, zero), frame(0, timed), frame(1, zero))},
		"a file in the message":  {unary, compress(timed, 1), compress(timed, 0)},
		"no time":                {unary, zero, nil},
		"an uploaded file":       {http.Header{"Content-Type": {"application/gzip"}}, timed, nil},
		"an uncompressed frame":  {web, frame(0, timed), nil},
		"another compression":    {http.Header{"Content-Type": {"application/grpc"}, "Grpc-Encoding": {"zstd"}}, frame(1, timed), nil},
		"a type without frames":  {http.Header{"Content-Type": {"application/proto"}, "Grpc-Encoding": {"gzip"}}, frame(1, timed), nil},
		"not gzip":               {unary, []byte("this is no gzip"), nil},
		"half a frame":           {stream, frame(1, timed)[:20], nil},
		"half a header":          {stream, slices.Concat(frame(1, timed[:6]), frame(0, timed)), nil},
		"the largest length":     {stream, append([]byte{1, 255, 255, 255, 255}, timed...), nil},
		"Base64":                 {web, base64.StdEncoding.AppendEncode(nil, frame(1, timed)), nil},
		"a request without body": {unary, nil, nil},
	} {
		require.Equal(t, c.want, Zeroed(c.header, c.body), name)
	}
}

// contents returns what a service reads in a body with frames. The last item is the rest that is no whole frame.
func contents(body []byte) (all []string) {
	for len(body) >= 5 && uint64(binary.BigEndian.Uint32(body[1:])) <= uint64(len(body)-5) {
		end := 5 + binary.BigEndian.Uint32(body[1:])
		head, message := body[:5], body[5:end]
		if head[0] == 1 {
			message = decompress(message)
		}
		all, body = append(all, string(head), string(message)), body[end:]
	}
	return append(all, string(body))
}

// decompress ignores the checksum of a header, which covers the time.
func decompress(message []byte) []byte {
	const hasChecksum = 0x02
	if len(message) < 10 || !bytes.HasPrefix(message, []byte{0x1f, 0x8b, 8}) {
		return message
	}
	r, err := gzip.NewReader(bytes.NewReader(message))
	if err != nil || message[3]&hasChecksum != 0 {
		return slices.Concat(message[:4], message[8:])
	}
	plain, _ := io.ReadAll(io.LimitReader(r, 1<<16))
	return plain
}

// Two requests may get one fingerprint only if the service reads the same in both.
func FuzzZeroedKeepsTheMessages(f *testing.F) {
	timed := compress([]byte("pay"), 7)
	for _, seed := range [][]byte{nil, timed, frame(1, timed), slices.Concat(frame(0, timed), frame(1, nil), frame(1, timed), []byte{1, 0})} {
		f.Add(seed, uint32(1))
	}
	f.Fuzz(func(t *testing.T, body []byte, timeSec uint32) {
		sent := string(body)
		if zeroed := Zeroed(unary, body); zeroed != nil {
			require.Equal(t, decompress(body), decompress(zeroed))
			require.Nil(t, Zeroed(unary, zeroed))
		}
		if zeroed := Zeroed(stream, body); zeroed != nil {
			require.Equal(t, contents(body), contents(zeroed))
			require.Nil(t, Zeroed(stream, zeroed))
		}
		require.Equal(t, sent, string(body))

		call := func(timeSec uint32) []byte { return append(frame(0, body), frame(1, compress(body, timeSec))...) }
		require.Equal(t, call(0), Zeroed(stream, call(max(timeSec, 1))))
	})
}
