package upstream

import "fmt"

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
