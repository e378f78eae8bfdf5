// Command hapax-server is the Hapax server. It reads the configuration, opens the store and
// serves clients. Its exit code says how it ended.
//
//	hapax-server [file] [--directive value…]
//	hapax-server TOOL …
//	hapax-server demo
//
// The second form runs a tool that works on files and serves no clients; see docs/command-line.md. The
// third shows on a server of its own what Hapax promises.
//
// The server ends with 0 after an orderly stop, with 1 if it could not start or had to give
// up, and with 130 if SIGINT interrupted the stop.
package main

import (
	"os"

	"github.com/hapaxkv/hapax/internal/program"
)

// version replaces release.Version if the linker sets it, as for make VERSION=….
var version string

// exit is replaced by profile.go.
var exit = os.Exit

func main() { exit(program.Main(version)) }
