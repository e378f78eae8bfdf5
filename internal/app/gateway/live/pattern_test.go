package live

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

// FuzzAPatternSeesBothEndsOfALine compares the matcher with a search in the whole body, however that body is cut into reads.
func FuzzAPatternSeesBothEndsOfALine(f *testing.F) {
	long := strings.Repeat("x", 4096)
	for _, body := range []string{
		"", "end", "en", "a\nend\n", "a\rend\rb", "a\r\nend\r\n", "a end\n", "e\nnd\n", "ends\n\n", "\xff\nend",
		long + "end\n", long + "\nend", long[4:] + "stop" + long, long[3:] + "stop" + long, "stop" + long,
		long + "stop" + long[4:], long + "stop" + long[3:], long[3:] + "stop", long + long + "stop\na",
	} {
		for flags := range uint8(4) {
			f.Add([]byte(body), uint16(flags)*700, flags)
		}
	}
	endings := Endings{Pattern: patternOf(f, `^end$|stop`)}
	f.Fuzz(func(t *testing.T, body []byte, partBytes uint16, flags uint8) {
		lines := strings.Split(strings.ReplaceAll(string(body), "\r", "\n"), "\n")
		whole := slices.ContainsFunc(lines, func(line string) bool {
			head, tail := line[:min(len(line), 4096)], line[max(len(line)-4096, 0):]
			return line == "end" || strings.Contains(head, "stop") || strings.Contains(tail, "stop")
		})
		from, lengthBytes, want := io.Reader(parts{bytes.NewReader(body), int(partBytes) + 1}), int64(-1), body
		if flags&1 != 0 {
			from = iotest.DataErrReader(from)
		}
		if flags&2 != 0 {
			lengthBytes = int64(len(body))
		}
		got, err := io.ReadAll(RequireEnd(io.NopCloser(from), lengthBytes, endings))
		if whole {
			require.NoError(t, err)
		} else if require.ErrorIs(t, err, ErrNoEnd); lengthBytes > 0 {
			want = body[:len(body)-1]
		}
		require.Equal(t, string(want), string(got))
	})
}

func TestTheCutsInALongLineMakeNoMatch(t *testing.T) {
	x := func(sizeBytes int) string { return strings.Repeat("x", sizeBytes) }
	for name, c := range map[string]struct {
		pattern, line string
		want          error
	}{
		"the ends are not joined":      {`stop`, x(4094) + "st" + x(9000) + "op" + x(4094), ErrNoEnd},
		"nor with the skipped byte":    {`stop`, x(4094) + "st" + x(9000) + "op" + x(4095), ErrNoEnd},
		"the tail does not begin it":   {`^end`, x(9000) + "end" + x(4093), ErrNoEnd},
		"nor does the skipped byte":    {`(?m)^end|\Aend`, x(9000) + "end" + x(4094), ErrNoEnd},
		"the tail begins no word":      {`\bend`, x(9000) + "end" + x(4093), ErrNoEnd},
		"the tail ends the line":       {`end$`, x(9000) + "end", nil},
		"the head can end the pattern": {`^end.*$`, "end" + x(9000), nil},
		"a flag reaches the tail":      {`(?i)a|end`, x(9000) + "END", nil},
		"an empty line never counts":   {`^\s?$`, "\r\n", ErrNoEnd},
		"a tool call of Ollama": {
			`"done":true,"(done_reason|total_duration|context)"`,
			`{"message":{"tool_calls":["` + x(5000) + `"]},"done":true,"done_reason":"stop"}`, nil,
		},
	} {
		require.Equal(t, c.want, endOf(t, c.line+"\n", Endings{Pattern: patternOf(t, c.pattern)}), name)
	}
}

func TestALineWithoutAnEndTakesLittleMemory(t *testing.T) {
	pattern, format := &patternScanner{}, &formatScanner{}
	line := []byte(`data: {"a":"` + strings.Repeat("x", 1<<20))
	pattern.extendLine(line)
	format.extendLine(line)
	require.Less(t, cap(pattern.line)+cap(format.phrase), 32<<10)
}
