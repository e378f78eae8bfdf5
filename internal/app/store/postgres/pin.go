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
	id         string            // "" if any store will do
	idCheck    string            // true, or an error in a database that lacks the id; "" without an id
	guard      string            // a WITH clause that evaluates that condition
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
	p := pinned{statements: strings.NewReplacer(pairs...), id: t.options.RequiredID()}
	if p.id != "" { // SQL cannot raise an error, but a cast can
		hasID := p.statements.Replace(t.notes.Condition(store.IDKey, []byte(p.id)))
		p.idCheck = `CAST(CASE WHEN ` + hasID + ` THEN 'true' ELSE '` + otherStoreMark + `' END AS boolean)`
		// PostgreSQL skips a WITH query that nothing refers to, unless it writes. This one never finds a row.
		p.guard = `WITH store_id_guard AS (UPDATE ` + l.notes.Quoted() + ` SET value = value WHERE NOT ` + p.idCheck + `)`
	}
	return p
}

// pinnedLayout returns nil until the tables have been found. Without store-id, a gateway learns the id only after that.
func (t *tables) pinnedLayout() *layout {
	l := t.ready.Load()
	if l == nil || l.id == t.options.RequiredID() {
		return l
	}
	next := *l
	next.pinned = t.pin(l)
	t.ready.CompareAndSwap(l, &next)
	return &next
}

// rewrite gets every statement for the tables of requests and notes. It guards all but a plain SELECT, so a write needs
// to do nothing to be guarded. Until the tables have been found, it leaves a statement as it is.
func (t *tables) rewrite(text string) string {
	l := t.pinnedLayout()
	if l == nil {
		return text
	}
	text = l.statements.Replace(text)
	if l.guard == "" || strings.HasPrefix(text, "SELECT") {
		return text
	}
	if queries, found := strings.CutPrefix(text, "WITH"); found {
		return l.guard + "," + queries
	}
	return l.guard + "\n" + text
}
