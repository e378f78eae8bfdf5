// Package progname has the command that runs the server and its tools, for messages that tell a person what to type.
// After go install, a user may have only one of the two binaries. Nothing that is stored may contain this name.
package progname

import "sync/atomic"

// Subcommand is the word after which the binary hapax is the server.
const Subcommand = "server"

var inHapax atomic.Bool

// SetInHapax says whether this process runs the binary hapax. Function main calls it first, so the initializer of a
// package's variable is too early to use the name.
func SetInHapax(yes bool) { inHapax.Store(yes) }

// InHapax reports whether this process runs the binary hapax.
func InHapax() bool { return inHapax.Load() }

// Server returns "hapax server" or "hapax-server".
func Server() string {
	if InHapax() {
		return "hapax " + Subcommand
	}
	return "hapax-server"
}
