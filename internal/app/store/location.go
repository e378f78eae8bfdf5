package store

import (
	"cmp"
	"net"
	"strconv"

	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// Location describes a store in the terms of OpenTelemetry.
type Location struct {
	System   string // HapaxServer or PostgreSQL
	Host     string // or the path of a socket. Empty if the URL has several, because any of them may answer
	Port     int    // 0 for the socket of a Hapax server
	Database string
}

// The values of Location.System.
const (
	HapaxServer = "hapax"
	PostgreSQL  = "postgresql"
)

// Location returns that of the store. During a move, it is that of the new one.
func (t *Target) Location() Location {
	l := Location{System: HapaxServer, Database: strconv.Itoa(t.db)}
	if t.kind == postgresql { // without a name, PostgreSQL takes that of the user
		l.System, l.Database = PostgreSQL, cmp.Or(t.postgres.config.Database, t.postgres.config.User)
	}
	if t.kind == socket {
		l.Host = t.addrs[0]
	} else if len(t.addrs) == 1 {
		host, port, _ := net.SplitHostPort(t.addrs[0]) // the URL was checked
		l.Host = host
		l.Port, _ = strconv.Atoi(port)
	}
	return l
}

// ErrorCode returns the code with which a store has refused a call, such as OOM or 53100, or "".
func ErrorCode(err error) string {
	if word, _ := leader.Code(err); leader.Answered(err) {
		return word
	}
	return sqltable.State(err)
}
