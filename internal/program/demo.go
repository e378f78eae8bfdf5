package program

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/hapaxkv/hapax/internal/tool/demo"
)

// demoCommand is not in the table of tools: it works on no file of the user, and must clean
// up when a signal ends it.
var demoCommand = subcommand{
	name: "demo",
	args: "[flags]",
	does: "Show a payment that is made once, although its request is repeated and the server crashes.",
	more: "It uses a server, a port and a directory of its own, and removes them at the end.",
	setup: func(c *toolCall) func() error {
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
			return c.p.demo(demo.Options{Slow: !*fast && isTerminal(c.p.stdout), Forget: *forget, Cluster: *cluster, PlaceOf: placeOf})
		}
	},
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
func (p *process) demo(o demo.Options) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-p.signals:
			cancel()
		case <-ctx.Done():
		}
	}()
	if p.inHapax {
		o.Subcommand = []string{Subcommand}
	}
	return demo.Play(ctx, p.stdout, o)
}
