package program

import (
	"fmt"
	"io"
	"runtime"

	"github.com/hapaxkv/hapax/internal/server/config"
)

func printVersion(w io.Writer) {
	fmt.Fprintf(w, "Hapax server v=%s go=%s %s/%s\n", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

const helpHead = `Usage: hapax-server [file | -] [--directive value...]

  hapax-server                          serve on 127.0.0.1:6379, data in this directory
  hapax-server /etc/hapax.conf          read a file in redis.conf syntax
  hapax-server - < hapax.conf           read it from standard input
  hapax-server --port 7000 --dir /data  set directives; they win over the file
  HAPAX_PORT=7000 hapax-server          set directives in the environment; they win too

  hapax-server check|dump|stat|repair|backup|restore|export --help
                                        tools that work on files, see docs/operating/tools.md
  hapax-server cli PING                 run a command, as redis-cli does. See cli --help
  hapax-server demo                     see a payment that is made once, despite a crash

  --check-config   check the configuration, print its errors and exit
  --healthcheck    send PING to the running server with this configuration. With --tls over
                   TLS, and with --cacert, --cert, --key, --sni, --insecure as in redis-cli
  -v, --version    print the version
  -h, --help       print this help

Directives and their defaults:
`

func (p *process) printHelp() {
	w := p.stdout
	fmt.Fprint(w, p.named(helpHead))
	for _, s := range config.Describe() {
		if s.Idle {
			continue
		}
		fmt.Fprintf(w, "\n%s\n", s.Title)
		for _, r := range s.Rows {
			fmt.Fprintf(w, "  %-27s %s\n", r.Name, r.Default)
		}
	}
	fmt.Fprint(w, "\nMost other directives of Redis are accepted and have no effect. See docs/configuration.md.\n")
}
