package ops

import (
	"maps"
	"net/http"
	"regexp"
	"slices"
)

var secretHeader = regexp.MustCompile(`(?i)token|key|secret|session`)

// HeaderLines returns stored headers as people may see them, sorted by name. A header that may hold a credential, such as
// Vendure-Auth-Token, is masked. An idempotency key is not, because it is in the label too.
func HeaderLines(h http.Header) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(h)) {
		for _, value := range h[name] {
			if secretHeader.MatchString(name) && name != "Idempotency-Key" {
				value = "(hidden)"
			}
			lines = append(lines, name+": "+value)
		}
	}
	return lines
}
