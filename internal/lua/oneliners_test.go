package lua

import (
	"os"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

type oneLiner struct{ script, reply string }

// oneLiners returns the scripts of a file in testdata with the replies of Redis 7.2. A line with a
// script is followed by a line with a tab and the reply, in the escapes of Go.
func oneLiners(t testing.TB, file string) []oneLiner {
	text, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	var list []oneLiner
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		if quoted, ok := strings.CutPrefix(line, "\t"); ok {
			reply, err := strconv.Unquote(`"` + strings.ReplaceAll(quoted, `"`, `\"`) + `"`)
			if err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			list[len(list)-1].reply = reply
		} else if !strings.HasPrefix(line, "# ") {
			list = append(list, oneLiner{script: line})
		}
	}
	return list
}

var signAndLength = regexp.MustCompile(`^\$\d+|-(nan)`)

// onThisProcessor removes the sign of NaN from a reply, except on amd64. The processor chooses that sign, also in
// Redis, and the expected replies are those of amd64.
func onThisProcessor(reply string) string {
	switch {
	case runtime.GOARCH == "amd64":
		return reply
	case strings.Contains(reply, "nan"):
		return signAndLength.ReplaceAllString(reply, "$1")
	}
	return strings.ReplaceAll(reply, "cb ff f8", "cb 7f f8") // in MessagePack
}

// TestOneLiners runs all scripts on one machine, so that they also show what one run leaves to the next.
func TestOneLiners(t *testing.T) {
	host := newTestHost()
	m := New(host, DefaultLimits)
	for _, s := range append(oneLiners(t, "oneliners.txt"), oneLiners(t, "strings.txt")...) {
		clear(host.data)
		if got := eval(m, s.script, 2); onThisProcessor(got) != onThisProcessor(s.reply) {
			t.Errorf("%s\n got %q\nwant %q", s.script, got, s.reply)
		}
	}
}
