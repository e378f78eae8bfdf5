package pginbox

import (
	_ "embed"
	"fmt"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// Schema creates the tables with their default names. A query can use only one of the indexes, so that old statistics
// cannot mislead the planner. That is why the first two do not begin with the route.
//
// PostgreSQL 18 can skip the first column of an index. For a route that is newer than the statistics, it would then find
// an id by reading all events of the route. So a look-up by id says "route IS NOT DISTINCT FROM", which no index serves.
//
//go:embed schema.sql
var Schema string

// DefaultPrefix begins the names of the tables in all statements of this package. It is replaced when they are sent.
const DefaultPrefix = "hapax_inbox_"

// Tables names the tables of an inbox. Without a Schema, the search path decides. Prefix has only a-z, 0-9 and _.
type Tables struct {
	Schema, Prefix string
	// Check is "", or a condition that raises an error in the wrong database. Each transaction begins with it.
	Check string
}

// Names returns the names of all tables, without the schema.
func (t Tables) Names() []string { return []string{t.Routes(), t.Prefix + "counts", t.Events()} }

// Routes returns the name of the table of routes.
func (t Tables) Routes() string { return t.Prefix + "routes" }

// Events returns the name of the table of events.
func (t Tables) Events() string { return t.Prefix + "events" }

func (t Tables) qualified() string {
	if t.Schema == "" {
		return t.Prefix
	}
	return sqltable.Quote(t.Schema) + "." + t.Prefix
}

// SQL returns Schema for these tables. The name of an index has no schema.
func (t Tables) SQL() string {
	const index = "INDEX IF NOT EXISTS "
	return strings.NewReplacer(index+DefaultPrefix, index+t.Prefix, DefaultPrefix, t.qualified()).Replace(Schema)
}

// Stranded returns a condition for the table of routes: the route has waiting events, and no gateway attends to it.
func (t Tables) Stranded() string {
	return fmt.Sprintf(`attended < %s - %d AND EXISTS (SELECT FROM %[3]sevents e WHERE e.state = 'waiting' AND e.route = %[3]sroutes.route)`,
		nowMicro, inbox.UnattendedAfter.Microseconds(), t.qualified())
}
