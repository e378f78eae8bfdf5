// Package subcommand has the command lines of the server's tools: their flags, help, output and exit codes. The work
// itself is in package tool and the other packages below it. No tool serves clients.
package subcommand

import "path/filepath"

// Exit codes.
const (
	exitOK          = 0
	exitFailure     = 1
	exitUsage       = 2
	exitInterrupted = 130
)

// command describes one tool.
type command struct {
	name string
	args string // arguments after the name, in the usage line
	does string // what it does, in one line
	more string // paragraphs for --help, below the flags

	readsBackups, readsRDB bool // what the first argument may be, besides a data directory or a snapshot

	// setup declares the flags and returns the function that runs after they are parsed.
	setup func(c *call) func() error
	// main is for a tool that works on no files of the user. It handles signals by itself, and returns the exit code.
	main func(p *Process, s *command) int
}

// commands is the one list of the tools. It is a function because their help contains the name of the program.
func commands() []*command {
	return []*command{
		checkCommand(), dumpCommand(), statCommand(), repairCommand(), backupCommand(), restoreCommand(), exportCommand(),
		cliCommand(), demoCommand(),
	}
}

// FileTools returns the names of the tools that work on files.
func FileTools() (names []string) {
	for _, s := range commands() {
		if s.main == nil {
			names = append(names, s.name)
		}
	}
	return names
}

// Named reports whether the first argument names a tool. A configuration file named like a tool can be given as ./check.
func Named(args []string) bool { return len(args) > 0 && find(args[0]) != nil }

func find(word string) *command {
	if filepath.Base(word) == RedisCLI {
		return cliCommand()
	}
	for _, s := range commands() {
		if s.name == word {
			return s
		}
	}
	return nil
}

// Run runs the tool that p.Args names, and returns the exit code. Ask Named first.
func Run(p *Process) int {
	s := find(p.Args[0])
	if s.main != nil {
		return s.main(p, s)
	}
	return p.runUntilSignal(s)
}
