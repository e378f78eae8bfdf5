package live

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"slices"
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

// FuzzRequireLine compares the matcher with a search in the whole body, however that body is cut into reads.
func FuzzRequireLine(f *testing.F) {
	long := strings.Repeat("x", matchedBytes)
	for _, body := range []string{
		"", "end", "en", "a\nend\n", "a\rend\rb", "a\r\nend\r\n", "a end\n", "e\nnd\n", "ends\n\n", "\xff\nend",
		long + "end\n", long + "\nend", long[4:] + "stop", long[3:] + "stop", "stop" + long,
	} {
		for flags := range uint8(4) {
			f.Add([]byte(body), uint16(flags)*700, flags)
		}
	}
	pattern := regexp.MustCompile(`^end$|stop`)
	f.Fuzz(func(t *testing.T, body []byte, partBytes uint16, flags uint8) {
		lines := bytes.Split(bytes.ReplaceAll(body, []byte("\r"), []byte("\n")), []byte("\n"))
		whole := slices.ContainsFunc(lines, func(line []byte) bool { return pattern.Match(line[:min(len(line), 4096)]) })
		from, lengthBytes, want := io.Reader(parts{bytes.NewReader(body), int(partBytes) + 1}), int64(-1), body
		if flags&1 != 0 {
			from = iotest.DataErrReader(from)
		}
		if flags&2 != 0 {
			lengthBytes = int64(len(body))
		}
		got, err := io.ReadAll(RequireLine(io.NopCloser(from), lengthBytes, pattern))
		if whole {
			require.NoError(t, err)
		} else if require.ErrorIs(t, err, ErrNoEnd); lengthBytes > 0 {
			want = body[:len(body)-1]
		}
		require.Equal(t, string(want), string(got))
	})
}

func TestABreakAfterTheLastLineIsStillABreak(t *testing.T) {
	reset := errors.New("reset")
	body := io.NopCloser(io.MultiReader(strings.NewReader("end\n"), iotest.ErrReader(reset)))
	_, err := io.ReadAll(RequireLine(body, -1, regexp.MustCompile("end")))
	require.ErrorIs(t, err, reset)
}
