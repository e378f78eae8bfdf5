package deploy

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// replacer is like strings.Replacer, but replaces a port only as a whole number. A script also has numbers of its own
// run, such as the time in a directory's name, and their digits may spell a port.
type replacer struct {
	pattern *regexp.Regexp
	to      map[string]string
}

func newReplacer(oldNew ...string) replacer {
	var patterns []string
	to := map[string]string{}
	for i := 0; i < len(oldNew); i += 2 {
		pattern := regexp.QuoteMeta(oldNew[i])
		if _, err := strconv.Atoi(oldNew[i]); err == nil {
			pattern = `\b` + pattern + `\b`
		}
		patterns, to[oldNew[i]] = append(patterns, pattern), oldNew[i+1]
	}
	return replacer{regexp.MustCompile(strings.Join(patterns, "|")), to}
}

func (r replacer) Replace(text string) string {
	return r.pattern.ReplaceAllStringFunc(text, func(old string) string { return r.to[old] })
}

func TestAMachineMovesAPortButNoPartOfATime(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "127.0.0.1", "9121", "33161")
	harness.WantEqual(t, "a:33161 "+m.root+"/var/hapax-old-1799121298", m.local.Replace("a:9121 /var/hapax-old-1799121298"))
}
