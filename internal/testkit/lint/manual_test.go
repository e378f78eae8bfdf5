package lint

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// maxManualWords limits the prose of all pages together, because every change adds some and nobody reads an endless
// manual. A limit on lines would punish examples and reward long lines.
const maxManualWords = 55_000

// internalPages are for contributors, and do not count.
const internalPages = "docs/internals/"

func checkManualLength(t *tree) []finding {
	words := 0
	for file, text := range t.texts() {
		if path.Ext(file) == ".md" && !strings.HasPrefix(file, internalPages) {
			words += countWords(text)
		}
	}
	if words > maxManualWords {
		return []finding{find("*.md", "%d words, at most %d. Remove what is said twice, or what no reader acts on. Do not pack sentences", words, maxManualWords)}
	}
	return nil
}

// countWords leaves out code blocks, and the signs that make tables and lists.
func countWords(page string) (words int) {
	for _, line := range prose(page) {
		for word := range strings.FieldsSeq(line) {
			if strings.ContainsFunc(word, unicode.IsLetter) {
				words++
			}
		}
	}
	return words
}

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

func TestManualLengthBroken(t *testing.T) {
	half := strings.Repeat("| word\n", maxManualWords/2)
	provesBroken(t, checkManualLength, []broken{
		{"at the limit", map[string]string{
			"a.md": half, "docs/b.md": half + "```sh\nmake\n```\n", "c.txt": "word", "node_modules/d/README.md": "word", internalPages + "e.md": "word",
		}, nil},
		{"one word too many", map[string]string{"a.md": half, "docs/b.md": half, "e2e/testdata/c.md": "word"}, []string{fmt.Sprintf("*.md: %d words", maxManualWords+1)}},
	})
}
