// Package program is hapax-server without its function main: the daemon from its configuration to its
// orderly stop, and the command lines of the tools for files. It is a package so that the program hapax can
// be the server too, and run the same daemon as the gateway's own store.
package program

import (
	"cmp"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/memlimit"
)

// Exit codes.
const (
	exitOK          = 0
	exitFailure     = 1
	exitInterrupted = 130
)

// Main runs hapax-server with the arguments, files and signals of this process, and returns the exit
// code. linkedVersion is "" unless the linker has set it.
func Main(linkedVersion string) int {
	if filepath.Base(os.Args[0]) == redisCLI {
		return start(linkedVersion, os.Args, false)
	}
	return start(linkedVersion, os.Args[1:], false)
}

// MainInHapax is Main for hapax server. args are the arguments after these two words.
func MainInHapax(linkedVersion string, args []string) int { return start(linkedVersion, args, true) }

func start(linkedVersion string, args []string, inHapax bool) int {
	version = cmp.Or(linkedVersion, version)
	dir, err := os.Getwd()
	if err != nil {
		dir = "."
	}
	// If the program that reads the log through a pipe ends, the server must keep running.
	signal.Ignore(syscall.SIGPIPE)
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	p := process{
		args:    args,
		inHapax: inHapax,
		env:     os.Environ(),
		dir:     dir,
		stdin:   os.Stdin,
		stdout:  os.Stdout,
		stderr:  os.Stderr,
		signals: signals,
		exit:    os.Exit,

		memoryLimit: memlimit.OfProcess(),
	}
	return p.main()
}

// process holds everything that the program gets from its environment. Tests create their
// own.
type process struct {
	args, env      []string
	inHapax        bool   // the program is hapax, not hapax-server
	dir            string // working directory, absolute
	stdin          io.Reader
	stdout, stderr io.Writer
	signals        <-chan os.Signal
	stop           <-chan struct{} // the program that embeds the server closes it
	exit           func(code int)  // ends the process at once, if an orderly stop is impossible
	memoryLimit    memlimit.Limit  // of the cgroup
	clocks         clock.Source    // nil for those of the machine
	ready          func()          // if not nil, it is called when the server accepts connections
}

// programNames may stand before the arguments, as in the commands of some containers.
var programNames = []string{"hapax-server", "redis-server"}

// main runs the program and returns its exit code.
func (p *process) main() int {
	if len(p.args) > 0 && slices.Contains(programNames, filepath.Base(p.args[0])) {
		p.args = p.args[1:]
	}
	if len(p.args) > 1 && (p.args[0] == "help" || p.args[0] == "--help") {
		p.args = []string{p.args[1], "--help"}
	}
	if len(p.args) == 1 {
		switch p.args[0] {
		case "-v", "--version":
			printVersion(p.stdout)
			return exitOK
		case "-h", "help":
			p.printHelp()
			return exitOK
		}
	}
	if len(p.args) > 0 && p.args[0] == demoCommand.name {
		return p.runTool(&demoCommand)
	}
	if len(p.args) > 0 && namesCLI(p.args[0]) {
		return p.runCLI()
	}
	if s := findSubcommand(p.args); s != nil {
		return p.tool(s)
	}
	if what := p.unknownWord(); what != "" {
		p.complain("hapax-server: %s", what)
		return exitUsage
	}
	switch {
	case p.takeFlag("--help"):
		p.printHelp()
		return exitOK
	case p.takeFlag("--check-config"):
		return p.checkConfig()
	case p.takeFlag("--healthcheck"):
		return p.healthCheck()
	}
	return p.daemon()
}

// takeFlag removes a flag of the program itself from the arguments, and reports whether it
// was there.
func (p *process) takeFlag(name string) bool {
	i := slices.Index(p.args, name)
	if i < 0 {
		return false
	}
	p.args = slices.Delete(slices.Clone(p.args), i, i+1)
	return true
}
