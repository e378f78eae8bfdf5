package live

import (
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

// parts returns at most sizeBytes in each read.
type parts struct {
	io.Reader
	sizeBytes int
}

func (r parts) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), r.sizeBytes)]) }

func patternOf(t testing.TB, text string) *Pattern {
	p, err := NewPattern(regexp.MustCompile(text))
	require.NoError(t, err)
	return p
}

// endOf returns the error with which a stream ends. It must not depend on how the stream is cut into reads.
func endOf(t *testing.T, stream string, endings Endings) error {
	t.Helper()
	var ends []error
	for _, partBytes := range []int{1, 7, 1 << 20} {
		var got strings.Builder
		body := RequireEnd(io.NopCloser(parts{strings.NewReader(stream), partBytes}), -1, endings)
		_, err := io.CopyBuffer(&got, body, make([]byte, len(stream)+1))
		require.Equal(t, stream, got.String())
		ends = append(ends, err)
		require.Equal(t, ends[0], err, "in reads of %d bytes", partBytes)
	}
	return ends[0]
}

func TestABreakAfterTheLastLineIsStillABreak(t *testing.T) {
	reset := errors.New("reset")
	body := io.NopCloser(io.MultiReader(strings.NewReader("end\n"), iotest.ErrReader(reset)))
	_, err := io.ReadAll(RequireEnd(body, -1, Endings{Pattern: patternOf(t, "end")}))
	require.ErrorIs(t, err, reset)
}

func TestEitherAPatternOrAFormatEndsAStream(t *testing.T) {
	// Neither the flag nor the open \Q may reach the format.
	both := Endings{Pattern: patternOf(t, `(?i)^bye\Q.`), Formats: []Format{Formats["openai"], Formats["ollama"]}}
	for stream, want := range map[string]error{
		"BYE.\n": nil, "data: [DONE]\n": nil, `{"done":true}`: nil, "data: {\"error\":\"full\"}\nbye.": nil,
		"byes\n": ErrNoEnd, "data: [done]\n": ErrNoEnd, "event: message_stop\ndata: {}\n": ErrNoEnd, `data: {"error":"full"}`: ErrErrorEvent,
	} {
		require.Equal(t, want, endOf(t, stream, both), stream)
	}
}

func TestARouteWithAPatternOrAFormatHasEndings(t *testing.T) {
	require.True(t, Endings{StoresErrors: true}.IsZero())
	require.False(t, Endings{Pattern: patternOf(t, "end")}.IsZero())
	require.False(t, Endings{Formats: []Format{Formats["ollama"]}}.IsZero())
}

func TestHalfABodyWithALengthLosesItsLastByte(t *testing.T) {
	// The client counts the bytes, so it must not get the last one before the body's own EOF has come.
	body := RequireEnd(io.NopCloser(iotest.OneByteReader(strings.NewReader("half"))), 4, Endings{Pattern: patternOf(t, "end")})
	got, err := io.ReadAll(body)
	require.Equal(t, ErrNoEnd, err)
	require.Equal(t, "hal", string(got))
}
