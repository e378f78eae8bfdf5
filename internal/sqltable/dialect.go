// Package sqltable knows the SQL dialects, and creates tables in the user's own database. Packages sqlstore
// and audit use it. It supports PostgreSQL and SQLite, imports no driver and starts no goroutine.
package sqltable

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

// Dialect is the SQL dialect of a database.
type Dialect int

const (
	// Postgres is PostgreSQL.
	Postgres Dialect = iota + 1
	// SQLite is SQLite 3.35 or later. Older versions lack RETURNING.
	SQLite
)

// Grammar contains the differences between the dialects.
type Grammar struct {
	// NowMilli is an expression for the database's clock in Unix milliseconds.
	//
	// PostgreSQL's now() is the start of the transaction. After a wait for a row, or in a long
	// transaction of the caller, this is in the past, and a lease would be too short.
	// clock_timestamp() is the current time. SQLite evaluates 'now' once per statement, after
	// the statement has its lock. The result is a Julian day as a 64-bit float, which is exact
	// to a twentieth of a millisecond.
	NowMilli string
	Greatest string // the function that returns its greatest argument
	argument string // the character before the number of an argument
	Blob     string // the type of a column of bytes
	// Skip leaves out locked rows. Without it, two statements that delete many rows in
	// different orders would wait for each other.
	Skip string
	// Columns returns the names of a table's columns, Indexed those that an index begins with.
	// The arguments are the names of the table and of its schema, which may be NULL.
	Columns, Indexed string
	// UpMilli returns for how long the database is known to have served without a break.
	UpMilli string
}

// postgresTable finds a table without a lock. A name without a schema means the table that the search path finds.
//
// The exception is a program with a schema for each tenant, which puts that schema first and then calls CreateTable. There the
// name means the table that CREATE TABLE would make. A schema with the user's own name is no such choice: the default search
// path has it first as soon as it exists. A table there must not hide one that the user has written to (E2).
const postgresTable = `to_regclass(COALESCE(CAST($2 AS TEXT) || '.',
  CASE WHEN has_schema_privilege(current_schema(), 'CREATE')
    AND (current_schema() <> current_user OR has_table_privilege(to_regclass(CAST($1 AS TEXT)), 'INSERT') IS NOT TRUE)
  THEN quote_ident(current_schema()) || '.' END,
  '') || CAST($1 AS TEXT))`

// Grammars has the grammar of each dialect.
var Grammars = map[Dialect]Grammar{
	Postgres: {
		NowMilli: "CAST(FLOOR(date_part('epoch', clock_timestamp()) * '1000') AS BIGINT)", // without a numeric or a cast of 1000, a request takes 5% less CPU
		Greatest: "GREATEST",
		argument: "$",
		Blob:     "BYTEA",
		Skip:     " FOR UPDATE SKIP LOCKED",
		Columns:  `SELECT attname FROM pg_attribute WHERE NOT attisdropped AND attrelid = ` + postgresTable,
		Indexed: `SELECT attname FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[0]
WHERE indrelid = ` + postgresTable,
		// This is the age of the oldest connection that the user can see. The start of the server
		// says too little: recovery may take long, and a crash of a backend or a failover does
		// not change it.
		UpMilli: `SELECT CAST(EXTRACT(EPOCH FROM clock_timestamp() - COALESCE(min(backend_start), pg_postmaster_start_time())) * 1000 AS BIGINT)
FROM pg_stat_activity WHERE backend_type = 'client backend'`,
	},
	SQLite: {
		NowMilli: "CAST(ROUND((julianday('now') - 2440587.5) * 86400000) AS BIGINT)",
		Greatest: "max",
		argument: "?",
		Blob:     "BLOB ",
		Columns:  `SELECT name FROM pragma_table_info(?1, COALESCE(?2, 'main'))`,
		Indexed: `SELECT c.name FROM pragma_index_list(?1, COALESCE(?2, 'main')) i, pragma_index_info(i.name) c
WHERE c.seqno = 0 AND c.name IS NOT NULL`,
	},
}

// Known reports whether the dialect is supported.
func (d Dialect) Known() bool { return Grammars[d].argument != "" }

// Argument returns the placeholder of the n-th argument, counted from 1.
func (d Dialect) Argument(n int) string { return Grammars[d].argument + strconv.Itoa(n) }

var tableName = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,47}$`)

// QuoteTable returns the quoted name of a table, and the name of its index. Because the name
// becomes part of the statements, it refuses anything but a plain name.
func QuoteTable(d Dialect, table string) (quoted, index string, err error) {
	if !d.Known() {
		return "", "", errors.New("no such SQL dialect")
	}
	schema, name := Split(table)
	qualified := name != table
	if !tableName.MatchString(name) ||
		qualified && (d != Postgres || !tableName.MatchString(schema)) {
		return "", "", fmt.Errorf("%q is not the name of a table: want 1 to 48 of a-z, 0-9, _", table)
	}
	quoted = `"` + name + `"`
	if qualified {
		quoted = `"` + schema + `".` + quoted
	}
	return quoted, `"` + name + `_expires"`, nil
}

// Error codes of PostgreSQL, and beginnings of such codes.
const (
	ClassRollback    = "40"
	LimitExceeded    = "54000"
	LockNotAvailable = "55P03"
	CannotConnectNow = "57P03" // the server starts, recovers or shuts down
)

// State returns the error code of PostgreSQL, or "". The driver must provide it, as pgx does.
func State(err error) string {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return coded.SQLState()
	}
	return ""
}
