package upstream

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

// Escape writes some bytes of text as a percent sign and two hexadecimal digits.
func Escape(text string, escaped func(byte) bool) string {
	var out []byte
	for _, c := range []byte(text) {
		if escaped(c) {
			out = fmt.Appendf(out, "%%%02X", c)
		} else {
			out = append(out, c)
		}
	}
	return string(out)
}

var quoted = regexp.MustCompile(`"(\\.|[^"\\])*"`)

// WithoutQuotes removes what net/http has quoted. Its errors quote the bytes of a broken request or
// response, which can hold secrets.
func WithoutQuotes(text string) string { return quoted.ReplaceAllLiteralString(text, "[removed]") }

// PathOf returns the path with the client's own escapes. If the client has left a character such as | without
// one, URL.EscapedPath decodes all the others, and %2F would become a slash.
func PathOf(u *url.URL) string {
	if u.RawPath == "" {
		return cmp.Or(u.EscapedPath(), "/")
	}
	return Escape(u.RawPath, func(c byte) bool { return c <= ' ' || c > '~' || strings.IndexByte("\"#<>\\^`{|}", c) >= 0 })
}
