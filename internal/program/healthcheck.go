package program

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/server/health"
)

// healthCheck sends a PING to the server that the configuration describes. A server that is
// loading or refuses the password is not healthy.
func (p *process) healthCheck() int {
	secure := p.takeTLSFlags()
	if len(p.args) == 0 {
		p.args = p.containerArgs()
	}
	cfg, _, err := p.load()
	if err != nil {
		printProblems(p.stderr, err)
		return exitFailure
	}
	address, err := health.Check(cfg, p.optionalPath, secure)
	if err != nil {
		p.complain("hapax-server at %s: %v", address, err)
		return exitFailure
	}
	fmt.Fprintf(p.stdout, p.named("hapax-server at %s: PONG\n"), address)
	return exitOK
}

func (p *process) takeTLSFlags() health.TLS {
	return health.TLS{
		On:          p.takeFlag("--tls"),
		Insecure:    p.takeFlag("--insecure"),
		Authority:   p.optionalPath(p.takeValue("--cacert")),
		Certificate: p.optionalPath(p.takeValue("--cert")),
		Key:         p.optionalPath(p.takeValue("--key")),
		ServerName:  p.takeValue("--sni"),
	}
}

// takeValue removes a flag of the program itself and its value from the arguments, and
// returns the value. A flag without a value stays, so that it is reported.
func (p *process) takeValue(name string) string {
	i := slices.Index(p.args, name)
	if i < 0 || i+1 == len(p.args) {
		return ""
	}
	value := p.args[i+1]
	p.args = slices.Delete(slices.Clone(p.args), i, i+2)
	return value
}

// containerArgs returns the arguments with which the server of this container was started.
// The health check is a separate process, started by the image's own command, and does not
// have them.
func (p *process) containerArgs() []string {
	raw, err := os.ReadFile("/proc/1/cmdline")
	if err != nil {
		return nil
	}
	program := filepath.Base(os.Args[0])
	if p.inHapax {
		program = "hapax-server"
	}
	return serverArgs(strings.Split(strings.TrimSuffix(string(raw), "\x00"), "\x00"), program)
}

// serverArgs finds the server's arguments in the command line of a container's first
// process. That process is the server, or an init process that starts it (docker run
// --init). It returns nil if there are none, or if the configuration came through standard
// input.
func serverArgs(argv []string, program string) []string {
	at := slices.IndexFunc(argv, func(arg string) bool { return filepath.Base(arg) == program })
	if i := slices.Index(argv, Subcommand); at < 0 && i > 0 && filepath.Base(argv[i-1]) == "hapax" {
		at = i
	}
	if at < 0 || slices.Contains(argv, "-") {
		return nil
	}
	args := argv[at+1:]
	if len(args) > 0 && slices.Contains(programNames, filepath.Base(args[0])) {
		args = args[1:]
	}
	return args
}
