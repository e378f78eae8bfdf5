package store

import (
	"errors"
	"io"
	"net"
	"regexp"
)

// These find a cause in the text of an error, because the Sentinel client of go-redis passes some errors on as text only.
var (
	refusesLogin = regexp.MustCompile(`NOAUTH|WRONGPASS|NOPERM|tls: |x509: |SQLSTATE 28`)
	// PgBouncer gives all its errors the code 08P01, so only the text tells a refusal from an outage.
	bouncerRefusesLogin = regexp.MustCompile(`authentication failed|no such user|login rejected|wrong password type`)
	bouncerRefusesURL   = regexp.MustCompile(`no such database|unsupported startup parameter|(SSL|TLS connection|TLS client certificate) required|bouncer config error`)
	// This is how PostgreSQL and PgBouncer refuse one more connection.
	tooManyConnections = regexp.MustCompile(`SQLSTATE 53300|no more connections allowed|client connections exceeded`)
	// Class 08 is a failed connection, also in PgBouncer. 53300 is too many connections, and 57P0x a start or a stop.
	// During a failover, all servers can be read-only.
	notNow = regexp.MustCompile(`LOADING|CLUSTERDOWN|MASTERDOWN|TRYAGAIN|BUSY|max number of clients|sentinels .* unreachable|read only connection|SQLSTATE (08|53300|57P0)`)
)

// IsDown reports whether an error of Connect can pass by itself: the store is unreachable, or is starting or stopping.
// It is false if the store has answered and refused, as it does with a wrong password, certificate or database.
func IsDown(err error) bool {
	if err == nil {
		return false
	}
	for _, refusal := range []*regexp.Regexp{refusesLogin, bouncerRefusesLogin, bouncerRefusesURL} {
		if refusal.MatchString(err.Error()) {
			return false
		}
	}
	_, network := errors.AsType[net.Error](err) // also the end of a deadline
	return network || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		notNow.MatchString(err.Error())
}
