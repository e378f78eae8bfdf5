package digest

import (
	"regexp"
	"strings"
)

// lostID matches what package fmt writes in place of a value. After a wrong verb, as in %!s(int=7), the id is still there.
const lostID = `(%!.?\((MISSING|BADINDEX|PANIC=.*|[^()]*<nil>|[^=()]+=)\)|<nil>)`

var (
	anyLostID = regexp.MustCompile(lostID)
	emptyID   = regexp.MustCompile(`^\pL+:$`)
	onlyID    = regexp.MustCompile(`^(\pL+([-_ ]\pL+)*[\W_]+?)?` + lostID + `([\W_]+?` + lostID + `)*$`)
	callersID = regexp.MustCompile(`(^|[\W_])(?i:(user|account|customer|tenant|owner|caller|client|merchant)(s|_?id)?)[\W_]+?` + lostID)
	randomID  = regexp.MustCompile(`(?i)[0-9a-f]{8}(-?[0-9a-f]{4}){4}[0-9a-f]{8}`)
)

// LostID returns what package fmt has written in place of a missing id, as in user:<nil>, or "". All callers without
// an id would share such a text. The result has nothing else of the text, which may be a secret.
func LostID(text string) string {
	switch {
	case strings.Contains(text, "<nil>"):
		return "<nil>"
	case strings.Contains(text, "%!") && anyLostID.MatchString(text):
		return "an error of package fmt (%!)"
	case strings.HasSuffix(text, ":") && emptyID.MatchString(text):
		return "nothing"
	}
	return ""
}

// LostKeyID is LostID for the key of a function. It also reports whether calls would share the key, because it has lost
// its only id or that of the caller. Beside another id, <nil> can be a true part of the key, such as a missing coupon.
func LostKeyID(prefix, key string) (lost string, shared bool) {
	if lost = LostID(key); lost == "" {
		lost = LostID(prefix + key)
	}
	return lost, lost != "" && (emptyID.MatchString(key) || onlyID.MatchString(key) || callersID.MatchString(prefix+key) && !randomID.MatchString(key))
}
