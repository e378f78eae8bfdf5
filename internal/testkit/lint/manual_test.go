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

// A page's prose is limited, because every change adds some and nobody reads an endless page. A limit on lines would
// punish examples and reward long lines. People search a reference page and do not read it through, so it may be longer.
const (
	maxPageWords      = 2_000
	maxReferenceWords = 5_000
	referenceMark     = "<!-- reference -->"
)

func checkManualLength(t *tree) (found []finding) {
	for file, text := range t.texts() {
		limit := maxPageWords
		if hasMark(text, referenceMark) {
			limit = maxReferenceWords
		}
		if path.Ext(file) == ".md" && file != changelog && countWords(text) > limit {
			found = append(found, find(file, "%d words, at most %d. Remove what is said twice or what no reader acts on, "+
				"or split the page by topic. Do not pack sentences", countWords(text), limit))
		}
	}
	return found
}

// The whole manual has a limit too, or it would grow by new pages. The part outside the reference is an evening's reading.
const (
	maxManualWords  = 45_500
	maxReadingWords = 30_300
	movedMark       = "<!-- moved -->" // of a stub, which only keeps a released address alive
	generatedMark   = "<!-- The rest is made from"
)

// inManual matches the pages for users.
var inManual = regexp.MustCompile(`^(README\.md|docs/.*\.md|(clients|examples)/[^/]+/README\.md)$`)

func checkManualTotals(t *tree) (found []finding) {
	all, reading := 0, 0
	for file, text := range t.docs {
		if !inManual.MatchString(file) || within(file, "docs/internals") || hasMark(text, movedMark) {
			continue
		}
		all += countWords(text)
		if !hasMark(text, referenceMark) && !within(file, "examples") {
			reading += countWords(text)
		}
	}
	const advice = "Remove what is said twice or what no reader acts on. Do not pack sentences"
	if all > maxManualWords {
		found = append(found, find("docs", "the manual has %d words, at most %d. %s", all, maxManualWords, advice))
	}
	if reading > maxReadingWords {
		found = append(found, find("docs", "%d words are outside the reference, at most %d. %s", reading, maxReadingWords, advice))
	}
	return found
}

func hasMark(page, mark string) bool { return strings.Contains(page, "\n"+mark+"\n") }

// countWords leaves out code blocks, the generated part of a page, and the signs that make tables and lists.
func countWords(page string) (words int) {
	written, _, _ := strings.Cut(page, "\n"+generatedMark)
	for _, line := range prose(written) {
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
	full := strings.Repeat("| word\n", maxPageWords)
	reference := strings.Repeat("word\n", maxReferenceWords-1) + referenceMark + "\n"
	provesBroken(t, checkManualLength, []broken{
		{"at the limits", map[string]string{
			"a.md": full + "```sh\nmake\n```\n", "docs/b.md": reference, "c.txt": full + full, "node_modules/d/README.md": full + full,
		}, nil},
		{"one word too many", map[string]string{"a.md": full + "word", "docs/b.md": reference + "word"}, []string{"a.md: 2001 words", "docs/b.md: 5001 words"}},
	})
}

func TestManualTotalsBroken(t *testing.T) {
	words := func(n int) string { return strings.Repeat("word\n", n) }
	with := func(file string) map[string]string {
		files := map[string]string{
			"README.md":         words(maxReadingWords) + generatedMark + " code -->\nword",
			"docs/reference.md": words(maxManualWords-maxReadingWords-1) + referenceMark + "\n",
			"docs/stub.md":      "# Moved\n" + movedMark + "\n",
		}
		files[file] = "word"
		return files
	}
	provesBroken(t, checkManualTotals, []broken{
		{"internals", with("docs/internals/a.md"), nil},
		{"the changelog", with(changelog), nil},
		{"an example", with("examples/a/README.md"), []string{"docs: the manual has 45501 words"}},
		{"a library", with("clients/a/README.md"), []string{"docs: the manual has 45501 words", "docs: 30301 words are outside"}},
	})
}
