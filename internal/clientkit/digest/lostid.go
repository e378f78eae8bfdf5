package digest

import (
	"cmp"
	"regexp"
	"strings"
)

// lostID matches what package fmt writes in place of a value. After a wrong verb, as in %!s(int=7), the id is still there.
const lostID = `(%!.?\((MISSING|BADINDEX|PANIC=.*|[^()]*<nil>|[^=()]+=)\)|<nil>)`

var (
	anyLostID = regexp.MustCompile(lostID)
	emptyID   = regexp.MustCompile(`^\pL+:$`)
	onlyLost  = regexp.MustCompile(`^(\pL+([-_ ]\pL+)*[^\pL\pN]+?)?` + lostID + `([^\pL\pN]+?` + lostID + `)*$`)
	lastLost  = regexp.MustCompile(`(^|:)` + lostID + `$`)
)

// findLostID returns what package fmt has written in place of a missing id, as in user:<nil>, or "". The result has
// nothing else of the text, which may be a secret.
func findLostID(text string) string {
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

// LostKeyID describes what stands in place of an id in the key of a function, or returns "". The key is refused only
// if it has no other id, as in order:<nil>. Beside an id, <nil> can be right, such as for a missing coupon (E8).
func LostKeyID(prefix, key string) (lost string, refused bool) {
	lost = cmp.Or(findLostID(key), findLostID(prefix+key))
	return lost, lost != "" && (emptyID.MatchString(key) || onlyLost.MatchString(key))
}

// LostCallerID is LostKeyID for a caller, who is refused if the whole last part between colons is lost. An earlier
// part can be missing in a correct program, such as the organization in <nil>:user_2abc.
func LostCallerID(caller string) (lost string, refused bool) {
	lost = findLostID(caller)
	return lost, lost != "" && (emptyID.MatchString(caller) || lastLost.MatchString(caller))
}
