package postgres

import (
	"strings"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// Behind a pooler, each statement can reach another backend. That may have the search path of another client, or be in
// another database since the pooler's last reload. So the statements themselves say where they belong (E2).

// pinned has what a statement needs for that.
type pinned struct {
	statements *strings.Replacer // for the tables of requests and notes
	idCheck    string            // follows a condition of a write; "" without store-id
}

// otherStoreMark is in the error of a write to a database that lacks the id.
const otherStoreMark = "hapax: not the store-id"

func (t *tables) pin(l *layout) pinned {
	var pairs []string
	if t.schema == "" {
		for _, table := range []sqltable.Located{l.requests, l.notes} {
			if table.Exists() {
				pairs = append(pairs, sqltable.Quote(table.Name), table.Quoted())
			}
		}
	}
	var check string
	if t.id != "" { // SQL cannot raise an error, but a cast can
		hasID := strings.NewReplacer(pairs...).Replace(t.notes.Condition(store.IDKey, []byte(t.id)))
		check = ` AND CAST(CASE WHEN ` + hasID + ` THEN 'true' ELSE '` + otherStoreMark + `' END AS boolean)`
		pairs = append(pairs, sqltable.Durable, sqltable.Durable+check)
	}
	return pinned{strings.NewReplacer(pairs...), check}
}

// rewrite leaves a statement as it is until the tables have been found.
func (t *tables) rewrite(text string) string {
	if l := t.ready.Load(); l != nil {
		return l.statements.Replace(text)
	}
	return text
}
