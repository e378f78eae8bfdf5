package webhook

import "strings"

// olderKey returns the key under which v0.3 stored this event, or "" if that release could not
// have accepted it. It had no qualifiers. Never change what this returns.
func (d delivery) olderKey() string {
	s := d.scheme
	if !s.Signature.Only(InHeader) || !s.Signed.Has(InBody) || s.SignsURL() || s.Newer {
		return ""
	}
	var parts []string
	unsigned := false
	for i, source := range s.ID {
		value, from := d.lookup(source)
		switch {
		case !source.Only(InHeader, InBody, Digest):
			return ""
		case value == "" && s.Commands:
			return digestOf(d.body)
		case value == "":
			return ""
		}
		parts = append(parts, quoted(value))
		unsigned = unsigned || from.Place == InHeader && (i > 0 || !s.Signed.Has(TheID))
	}
	if unsigned {
		parts = append(parts, digestOf(d.body))
	}
	return strings.Join(parts, " ")
}
