package subcommand

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/hapaxkv/hapax/internal/tool/demo"
)

// demoCommand handles signals by itself, because it must stop its servers and remove their files.
func demoCommand() *command {
	return &command{
		name: "demo",
		args: "[flags]",
		does: "Show a payment that is made once, although its request is repeated and the server crashes.",
		more: "It uses a server, a port and a directory of its own, and removes them at the end.",
		main: func(p *Process, s *command) int { return (&call{p: p}).run(s) },
		setup: func(c *call) func() error {
			c.pathless = true
			fast := c.flags.Bool("fast", false, "do not wait until each line is read")
			forget := c.flags.Bool("forget", false, "see how a server without a log forgets the payment")
			cluster := c.flags.Bool("cluster", false, "use three servers, and lose one of them permanently")
			return func() error {
				if c.path != "" {
					return usageError{errors.New("the demo needs no path")}
				}
				if *forget && *cluster {
					return usageError{errors.New("servers in a cluster always keep a log")}
				}
				return c.p.demo(demo.Options{Slow: !*fast && isTerminal(c.p.Stdout), Forget: *forget, Cluster: *cluster, PlaceOf: placeOf})
			}
		},
	}
}

// isTerminal reports whether a person reads w, not a file or a pipe.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// demo plays until its end or a signal.
func (p *Process) demo(o demo.Options) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-p.Signals:
			cancel()
		case <-ctx.Done():
		}
	}()
	return demo.Play(ctx, p.Stdout, o)
}
