package postgres

import (
	"context"
	"fmt"
	"strings"

	pginbox "github.com/hapaxkv/hapax/internal/app/store/postgres/inbox"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// review returns warnings about tables that may have records or events of this gateway, but are not the ones that it
// uses (E2). If a later release has changed the tables, all further calls fail. The tables must be ready.
func (t *tables) review(ctx context.Context) (warnings []string) {
	now, err := t.survey(ctx)
	if err != nil { // the caller's own statements report an outage
		return nil
	}
	if err := now.checkVersion(); err != nil {
		t.outdated.Store(&err)
		return []string{"Cannot use PostgreSQL: " + err.Error()}
	}
	if t.use == asOldStore {
		return nil
	}
	used := t.ready.Load()
	warnings = t.requests.Doubts(ctx, now.all, t.created.Load())
	for _, table := range now.all {
		other := pginbox.Tables{Schema: table.Schema, Prefix: strings.TrimSuffix(table.Name, "routes")}
		if other.Routes() != table.Name || other == used.inbox || table.Rank == 0 && table.Schema != now.home || !table.Writable {
			continue
		}
		if stranded, _ := table.Has(ctx, t.db, other.Stranded()); stranded {
			warnings = append(warnings, fmt.Sprintf("The table %s.%s has waiting events that no gateway delivers. This gateway uses %s.%s. "+
				"If the events are of this service, see Tables in docs/operating/postgres.md", other.Schema, other.Events(), used.inbox.Schema, used.inbox.Events()))
		}
	}
	if others := t.sharers(ctx, used); others != nil {
		warnings = append(warnings, fmt.Sprintf("This gateway may share the inbox in %s.%s with the gateways of the table %s, so routes with the same path can get each other's events. "+
			"Move to a table with a new name, as Tables in docs/operating/postgres.md says", used.inbox.Schema, used.inbox.Events(), strings.Join(others, " and ")))
	}
	return warnings
}

// sharersSQL finds other stores by their tables of notes, and leaves out those that have another inbox in their schema.
const sharersSQL = `SELECT nspname || '.' || left(relname, -6)
FROM pg_class notes JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = notes.oid AND attname = 'expires_at_us'
WHERE relkind = 'r' AND relname LIKE '%\_notes' AND notes.oid <> to_regclass($1) AND NOT EXISTS (
	SELECT FROM pg_class i WHERE i.relnamespace = n.oid AND i.oid <> to_regclass($2)
	AND i.relname IN ('hapax_inbox_events', 'hapax_inbox_own_events', left(notes.relname, -6) || '_inbox_events'))
ORDER BY 1`

// sharers returns the other tables of requests that seem to belong to a borrowed inbox with routes.
func (t *tables) sharers(ctx context.Context, l *layout) (others []string) {
	if !l.borrowed {
		return nil
	}
	if inUse, _ := l.all.Find(l.inbox.Schema, l.inbox.Routes()).Has(ctx, t.db, "true"); inUse {
		others, _ = sqltable.All(ctx, t.db, func(name *string) []any { return []any{name} },
			sharersSQL, l.notes.Quoted(), l.all.Find(l.inbox.Schema, l.inbox.Events()).Quoted())
	}
	return others
}
