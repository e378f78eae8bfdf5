package subcommand

import (
	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/tool/cli"
)

// RedisCLI makes this program the client, as its own name or as its first argument.
const RedisCLI = "redis-cli"

func cliCommand() *command { return &command{name: "cli", main: runCLI} }

// runCLI runs the client. The first argument is its name.
func runCLI(p *Process, _ *command) int {
	name := RedisCLI
	if p.Args[0] == "cli" {
		name = progname.Server() + " cli"
	}
	return cli.Run(cli.Process{
		Name: name, Version: p.Version, Args: p.Args[1:], Environ: p.Env,
		Stdin: p.Stdin, Stdout: p.Stdout, Stderr: p.Stderr, Signals: p.Signals,
	})
}
