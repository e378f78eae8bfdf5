package sqltable

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// Version is the newest version of our tables in PostgreSQL that this release understands. A table states its version
// in the name of a constraint, and a table without one has version 1. Unlike a row or a comment, a constraint needs no
// grant, is part of every dump, and CREATE TABLE IF NOT EXISTS does not add it to an older table.
const Version = 2

// VersionConstraint gives a new table the present Version.
var VersionConstraint = fmt.Sprintf("CONSTRAINT hapax_version_%d CHECK (true)", Version)

// Located is a table in the catalog of PostgreSQL. The zero value is a table that does not exist.
type Located struct {
	Schema, Name string
	Rank         int // of its schema in the search path, from 1. 0 if the path does not have it
	Version      int
	// What this user may do. MayCreate is about the table's schema.
	Readable, Writable, MayCreate bool
}

// Tables are in the order of the search path. Those outside the path are last.
type Tables []Located

const locate = `SELECT CAST(nspname AS TEXT), CAST(relname AS TEXT), COALESCE(rank, 0),
  (SELECT COALESCE(max(CAST(substring(CAST(conname AS TEXT), '^hapax_version_([0-9]{1,9})$') AS INTEGER)), 1) FROM pg_constraint WHERE conrelid = c.oid),
  readable, readable AND has_table_privilege(c.oid, 'INSERT'), has_schema_privilege(n.oid, 'CREATE')
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace, LATERAL (SELECT array_position(current_schemas(false), nspname) AS rank,
  has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') AS readable) l
WHERE relname = ANY (CAST(string_to_array(CAST($1 AS TEXT), ',') AS NAME[])) AND relkind IN ('r', 'p', 'v', 'f') AND relpersistence <> 't'
ORDER BY rank, nspname`

// Locate returns the tables with these plain names in all schemas, as they were at one moment. It takes no lock.
func Locate(ctx context.Context, on Querier, names ...string) (Tables, error) {
	return All(ctx, on, func(l *Located) []any {
		return []any{&l.Schema, &l.Name, &l.Rank, &l.Version, &l.Readable, &l.Writable, &l.MayCreate}
	}, locate, strings.Join(names, ","))
}

// Find returns the table that a statement would use. Without a schema, that is the first one in the search path.
func (all Tables) Find(schema, name string) Located {
	i := slices.IndexFunc(all, func(l Located) bool { return l.Name == name && (l.Schema == schema || schema == "" && l.Rank > 0) })
	if i < 0 {
		return Located{}
	}
	return all[i]
}

// Exists reports whether the table was found.
func (l Located) Exists() bool { return l.Name != "" }

// String returns the name for a person.
func (l Located) String() string { return l.Schema + "." + l.Name }

// Quoted returns the name for a statement.
func (l Located) Quoted() string { return Quote(l.Schema) + "." + Quote(l.Name) }

// Quote returns a name as an identifier of SQL.
func Quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// CheckVersion refuses a table that a later release has changed.
func (l Located) CheckVersion() error {
	if l.Version > Version {
		return fmt.Errorf("the table %s has version %d, and this release knows only the versions up to %d. Upgrade this program", l, l.Version, Version)
	}
	return nil
}

// Has reports whether a row meets the condition. It is false for a table that this user cannot read.
func (l Located) Has(ctx context.Context, on Querier, condition string) (has bool, err error) {
	if l.Readable {
		err = on.QueryRowContext(ctx, `SELECT EXISTS (SELECT FROM `+l.Quoted()+` WHERE `+condition+`)`).Scan(&has)
	}
	return has, err
}

// Split returns the parts of a name that QuoteTable accepts. The schema may be empty.
func Split(table string) (schema, name string) {
	if schema, name, qualified := strings.Cut(table, "."); qualified {
		return schema, name
	}
	return "", table
}
