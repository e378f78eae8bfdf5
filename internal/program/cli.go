package program

import (
	"path/filepath"

	"github.com/hapaxkv/hapax/internal/tool/cli"
)

// redisCLI makes this program the client, as its own name or as its first argument.
const redisCLI = "redis-cli"

func namesCLI(word string) bool { return word == "cli" || filepath.Base(word) == redisCLI }

// runCLI runs the client. The first argument is its name.
func (p *process) runCLI() int {
	name := redisCLI
	if p.args[0] == "cli" {
		name = p.named("hapax-server cli")
	}
	return cli.Run(cli.Process{
		Name: name, Version: version, Args: p.args[1:], Environ: p.env,
		Stdin: p.stdin, Stdout: p.stdout, Stderr: p.stderr, Signals: p.signals,
	})
}
