package store

import (
	"net"
	"strconv"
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

// At returns l with the host and the port, if the URL has only one address.
func (l Location) At(addresses []string) Location {
	if len(addresses) == 1 {
		host, port, _ := net.SplitHostPort(addresses[0]) // the URL was checked
		l.Host = host
		l.Port, _ = strconv.Atoi(port)
	}
	return l
}

const (
	// URLVariable and PasswordVariable are environment variables. Unlike flags, ps does not show them.
	URLVariable      = "HAPAX_STORE"
	PasswordVariable = "HAPAX_STORE_PASSWORD"
	// These are the same for the old store of a migration.
	OldURLVariable      = "HAPAX_OLD_STORE"
	OldPasswordVariable = "HAPAX_OLD_STORE_PASSWORD"

	// DefaultDir and SocketName say where the embedded store listens.
	DefaultDir = "./data"
	SocketName = "hapax.sock"
)
