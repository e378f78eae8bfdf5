package postgres

import (
	"errors"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

var (
	refusesLogin = regexp.MustCompile(`SQLSTATE 28`)
	// PgBouncer gives all its errors the code 08P01, so only the text tells a refusal from an outage.
	bouncerRefusesLogin = regexp.MustCompile(`authentication failed|no such user|login rejected|wrong password type`)
	bouncerRefusesURL   = regexp.MustCompile(`no such database|unsupported startup parameter|(SSL|TLS connection|TLS client certificate) required|bouncer config error`)
	// This is how PostgreSQL and PgBouncer refuse one more connection.
	tooManyConnections = regexp.MustCompile(`SQLSTATE 53300|no more connections allowed|client connections exceeded`)
	// Class 08 is a failed connection, also in PgBouncer. 53300 is too many connections, and 57P0x a startup or a shutdown.
	// During a failover, all servers can be read-only.
	notNow = regexp.MustCompile(`read only connection|SQLSTATE (08|53300|57P0)`)
)

// IsDown reports whether PostgreSQL is unreachable, starting or stopping, so that err can pass by itself.
func IsDown(err error) bool {
	for _, refusal := range []*regexp.Regexp{refusesLogin, bouncerRefusesLogin, bouncerRefusesURL} {
		if refusal.MatchString(err.Error()) {
			return false
		}
	}
	return !store.IsTLSFailure(err) && (store.IsUnreachable(err) || notNow.MatchString(err.Error()))
}

// Caused reports whether err comes from PostgreSQL or its driver.
func Caused(err error) bool {
	_, connecting := errors.AsType[*pgconn.ConnectError](err)
	return connecting || sqltable.State(err) != "" || errors.Is(err, pgconn.ErrReadOnlyConnection)
}

// Hint returns the next step after an error of PostgreSQL or its driver, or "".
func Hint(err error) string {
	const checkLogin = "Check the user in the URL, the password in the URL or in " + store.PasswordVariable
	_, connecting := errors.AsType[*pgconn.ConnectError](err)
	switch code := sqltable.State(err); {
	case strings.HasPrefix(code, "28"):
		return checkLogin + ", and pg_hba.conf."
	case connecting && bouncerRefusesLogin.MatchString(err.Error()):
		return checkLogin + ", and PgBouncer's auth_file."
	case connecting && (code == "42704" || strings.Contains(err.Error(), "unsupported startup parameter")):
		return "Remove this parameter from the URL and from PGOPTIONS. To change a setting of PostgreSQL, use ALTER ROLE."
	case code == "42P01", code == "42703":
		return "Check the database and the option table in the URL. A gateway creates the tables, and 'hapax schema' prints their SQL."
	case code == insufficientPrivilege:
		return "The user lacks a permission. docs/operating/postgres.md says which ones it needs."
	case code == readOnlyTransaction, errors.Is(err, pgconn.ErrReadOnlyConnection):
		return "This server is read-only. Name the primary, or all servers: postgres://HOST,HOST/DATABASE."
	case connecting && strings.Contains(err.Error(), "x509: "):
		return "Check the host, and name the CA's certificate in the URL: ?sslrootcert=FILE"
	}
	return ""
}
