package webhook

import "slices"

// Sequel describes an event that only an unsigned field tells from an earlier one. Anybody with a copy of the earlier
// event can set that field, and each value would let the copy run again. So only known values count, in one type of event.
type Sequel struct {
	Type   string // as in Event
	Field  Source
	Values []string
}

// sequelSuffix returns what a sequel has at the end of its key, and "" for any other event.
func (d delivery) sequelSuffix() string {
	for _, s := range d.scheme.Sequels {
		if value := d.value(s.Field); d.value(d.scheme.Type) == s.Type && slices.Contains(s.Values, value) {
			return " " + s.Field[0].Name + "=" + quoted(value)
		}
	}
	return ""
}
