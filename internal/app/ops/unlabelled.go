package ops

import "fmt"

// This file is about the records that no search can attribute to a caller. Decision.Create makes them after a restore.

// countUnlabelled counts o if it is an HTTP operation that has a result, and no label. An erased record has neither.
func (s *Search) countUnlabelled(o Operation) {
	if o.State == Done && o.HasResult && o.Label == "" && o.HTTP() {
		s.unlabelled.Add(1)
	}
}

// UnlabelledNote tells a person that a search cannot see into n records, and what to do. toSee says how this person
// looks at an operation by its id. It returns "" if there are no such records.
func UnlabelledNote(n int64, toSee string) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("Stored responses without a label: %d. Records that were created after a restore have none, so they may be "+
		"any customer's, from any time. Take this customer's operation ids from your ledger. To see one, %s. "+
		"To erase one, run 'hapax ops erase ID', with --prefix if its route has its own. "+
		"Never erase all ids of the restore's ran.csv, because other customers would lose their responses.", n, toSee)
}
