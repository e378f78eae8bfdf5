package caller

import (
	"errors"
	"fmt"
	"strings"
)

// Several claims, such as sub,org_id, give a caller such as sub=ann,org_id=acme. Records are named by that text, so it
// can never change.

// inList escapes the comma, so that no two lists of values give one caller. It also escapes the space, which ends the
// caller in a label.
var inList = strings.NewReplacer("%", "%25", ",", "%2C", " ", "%20")

// callerFrom returns the caller that the setting names: one claim, or several with commas between them.
//
// A claim's own name may have a comma, and such a claim has always named the caller. So it counts first.
func (c claims) callerFrom(setting string) (string, error) {
	whole := c.text(setting)
	names := strings.Split(setting, ",")
	switch {
	case whole != "" && len(names) > 1 && isListOf(names, whole):
		return "", fmt.Errorf("the token has one claim with the name %s, whose value could be the caller of another token", setting)
	case hasLostBytes(whole):
		return "", unclearClaim(setting)
	case whole != "":
		return whole, nil
	case len(names) == 1:
		return "", noClaim(setting)
	}
	items := make([]string, len(names))
	for i, name := range names {
		value := c.text(strings.TrimSpace(name))
		if value == "" {
			return "", noClaim(name)
		}
		if hasLostBytes(value) {
			return "", unclearClaim(name)
		}
		items[i] = itemStart(name) + inList.Replace(value)
	}
	return strings.Join(items, ","), nil
}

func noClaim(name string) error {
	if name = strings.TrimSpace(name); name == "" {
		return errors.New("the setting scope has a comma without a claim beside it")
	}
	return fmt.Errorf("the token has no text or number in the claim %s", name)
}

func unclearClaim(name string) error {
	return fmt.Errorf("the claim %s has %s. Let the scope name a claim with an id", strings.TrimSpace(name), lostBytes)
}

func itemStart(name string) string { return strings.TrimSpace(name) + "=" }

// isListOf reports whether caller has the form that several claims with these names give.
func isListOf(names []string, caller string) bool {
	items := strings.Split(caller, ",")
	if len(items) != len(names) {
		return false
	}
	for i, name := range names {
		if !strings.HasPrefix(items[i], itemStart(name)) {
			return false
		}
	}
	return true
}
