package lint

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

const maxProseColumns = 120

// unbreakable matches what must stay on one line: a link, code, and the mark of a list.
var unbreakable = regexp.MustCompile("\\[[^]]*]\\([^)]*\\)|`[^`]*`|^ *(- )?")

func checkManualWidth(t *tree) (found []finding) {
	for file, text := range t.texts() {
		if path.Ext(file) != ".md" {
			continue
		}
		for number, line := range prose(text) {
			canWrap := strings.Contains(unbreakable.ReplaceAllString(line, ""), " ") && !strings.HasPrefix(strings.TrimSpace(line), "|")
			if canWrap && utf8.RuneCountInString(line) > maxProseColumns {
				found = append(found, find(fmt.Sprintf("%s:%d", file, number), "wrap this line at %d columns", maxProseColumns))
			}
		}
	}
	return found
}

func TestManualWidthBroken(t *testing.T) {
	long := strings.Repeat("word ", maxProseColumns/5) + "."
	provesBroken(t, checkManualWidth, []broken{
		{"lines that cannot wrap", map[string]string{"a.md": "| " + long + "\n```\n" + long + "\n```\n- [" + long + "](b.md).\n" + long[1:]}, nil},
		{"one column too many", map[string]string{"a.md": "# A\n" + long}, []string{"a.md:2: wrap"}},
	})
}
