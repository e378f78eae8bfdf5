package store

import (
	"errors"
	"io"
	"net"
	"strings"

	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// ErrFull marks an error of Probe: the store answers, but refuses writes.
var ErrFull = errors.New("the store is full, or refuses writes")

// These mark an error of Probe, if the store is a cluster with several groups.
var (
	// ErrGroupAway: a group does not answer, or no group has some slots.
	ErrGroupAway = errors.New("a group of the store does not answer")
	// ErrPartly: the error concerns only some groups, and another one takes new operations.
	ErrPartly = errors.New("other groups of the store work")
)

// ErrEscapes is for a URL in which a part of the password could be taken for something else.
var ErrEscapes = errors.New("in a password, write / as %2F, ? as %3F and % as %25, or put the password into " + PasswordVariable + "; in a file name or an option, write @ as %40")

// ErrorCode returns the code with which a store has refused a call, such as OOM or 53100, or "".
func ErrorCode(err error) string {
	if word, _ := leader.Code(err); leader.Answered(err) {
		return word
	}
	return sqltable.State(err)
}

// LacksTable reports whether a database has refused a call because a table does not exist.
func LacksTable(err error) bool {
	const undefinedTable = "42P01"
	return ErrorCode(err) == undefinedTable
}

// IsUnreachable reports whether a connection has failed or timed out.
func IsUnreachable(err error) bool {
	_, network := errors.AsType[net.Error](err) // also the end of a deadline
	return network || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// IsTLSFailure looks at the text of err, because drivers pass some errors on as text only.
func IsTLSFailure(err error) bool {
	return strings.Contains(err.Error(), "tls: ") || strings.Contains(err.Error(), "x509: ")
}

// ErrNoGroups marks the refusal of CLUSTER GROUPS by a server that cannot be in a cluster with several groups.
var ErrNoGroups = errors.New("the server has no groups: that needs both cluster-nodes and cluster-enabled yes")
