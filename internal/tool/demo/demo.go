// Package demo shows a payment that is made once, although its request is repeated and a real server is killed.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/tool"
)

// Options choose the story.
type Options struct {
	Slow    bool                                        // wait until each line is read
	Forget  bool                                        // the server has no log
	Cluster bool                                        // three servers, one of which is lost
	PlaceOf func(key []byte, secrets *[4]uint64) uint64 // as in tool.Target
}

// demo plays a customer's phone that repeats a request, and the shop that answers.
type demo struct {
	ctx context.Context // ends at a signal
	out io.Writer
	Options
	servers []*server // one, or those of a cluster
	server  *server   // the one that answers

	requests int // how many the phone has sent
	charges  int // how many times the shop has charged the card
}

// Play prints the story to out. Its servers are processes of the running program. It stops them and removes their
// files, also when ctx ends early.
func Play(ctx context.Context, out io.Writer, o Options) error {
	dir, err := os.MkdirTemp("", "hapax-demo-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	d := &demo{ctx: ctx, out: out, Options: o}
	if o.Cluster {
		d.servers, err = newCluster(dir)
	} else {
		d.servers = make([]*server, 1)
		d.servers[0], err = newServer(dir)
	}
	if err != nil {
		return err
	}
	if o.Forget {
		d.servers[0].args = append(d.servers[0].args, "--appendonly", "no")
	}
	defer func() {
		for _, s := range d.servers {
			s.kill()
		}
	}()
	err = d.play()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// play tells the story. It ends with an error as soon as Hapax breaks its promise.
func (d *demo) play() error {
	started, crashes := "This is the Hapax server of the shop.", "The server crashes before the shop has stored the result:"
	after, files := "It has started again with the same files.", "The files of the server prove it:"
	if len(d.servers) > 1 {
		started, crashes = "These are the three Hapax servers of the shop. One of them leads.", "The one that leads is lost before the shop has stored the result:"
		after, files = "Another one leads now. Nobody has to do anything.", "The files of the new leader prove it:"
	}
	for _, step := range []struct {
		before string
		do     func() error
		after  string
	}{
		{
			"Alice pays 25 euros in a web shop. Her phone loses the connection, so it retries the request.\n" +
				"The shop must charge her card once.",
			d.start,
			started,
		}, {
			"The first request arrives. Before the shop charges the card, it asks Hapax:",
			d.begin(1, "acquired"),
			"This request is the first one for payment:42, so the shop charges the card.",
		}, {
			"Meanwhile the phone retries the request, three times at once:",
			d.begin(3, "pending"),
			"The first request is not finished yet, so the shop does not charge the card again.",
		}, {
			crashes,
			d.crash,
			after,
		}, {
			"The phone retries the request:",
			d.begin(3, "pending"),
			"Hapax still knows that the payment has begun.",
		}, {
			"Now the shop stores the receipt of the first request:",
			d.complete,
			"From now on Hapax answers with this receipt.",
		}, {
			"The phone retries the request:",
			d.begin(3, "completed receipt-1"),
			"Alice has her receipt, and the shop has charged her card once.",
		}, {
			files,
			d.prove,
			"One operation has begun, and it was completed once. The demo removes everything again.",
		},
	} {
		d.say(step.before)
		if err := step.do(); err != nil {
			return err
		}
		d.say(step.after + "\n")
	}
	return nil
}

// readingTime is how long a person needs for a character.
const readingTime = 8 * time.Millisecond

// say prints text, and waits until it is read.
func (d *demo) say(text string) {
	fmt.Fprintln(d.out, text)
	if d.Slow {
		select {
		case <-time.After(time.Duration(len(text)) * readingTime):
		case <-d.ctx.Done():
		}
	}
}

// sayCommand shows a command line of the server, as the user would type it.
func (d *demo) sayCommand(args ...string) {
	d.say("  " + progname.Server() + " " + strings.Join(args, " "))
}

func (d *demo) start() (err error) {
	var subcommand []string
	if progname.InHapax() {
		subcommand = []string{progname.Subcommand}
	}
	for _, s := range d.servers {
		if err := s.start(d.ctx, subcommand); err != nil {
			return err
		}
		d.sayCommand(s.args...)
	}
	d.server, err = awaitLeader(d.servers)
	return err
}

// crash kills the server that answers. Without another one, it starts again.
func (d *demo) crash() (err error) {
	d.say(fmt.Sprintf("  kill -9 %d", d.server.pid()))
	d.server.kill()
	if len(d.servers) == 1 {
		return d.start()
	}
	d.servers = slices.DeleteFunc(d.servers, func(s *server) bool { return s == d.server })
	d.server, err = awaitLeader(d.servers)
	return err
}

// begin returns a step in which the phone sends requests at once, and the shop asks Hapax for
// each of them.
func (d *demo) begin(requests int, want string) func() error {
	return func() error {
		return d.ask(requests, want, func() []string {
			d.requests++
			return []string{"IDEM", "payment:42", "BEGIN", "25-euros", fmt.Sprintf("request-%d", d.requests), "600000"}
		})
	}
}

func (d *demo) complete() error {
	return d.ask(1, "1", func() []string {
		return []string{"IDEM", "payment:42", "COMPLETE", "25-euros", "request-1", "receipt-1"}
	})
}

// ask sends commands at once, each on a connection of its own. Every reply must be want.
func (d *demo) ask(commands int, want string, next func() []string) error {
	all := make([][]string, commands)
	for i := range all {
		all[i] = next()
	}
	replies, err := d.server.ask(all)
	if err != nil {
		return err
	}
	for i, reply := range replies {
		d.say(fmt.Sprintf("  %-54s %s", strings.Join(all[i], " "), reply))
		if reply == "acquired" {
			d.charges++
		}
	}
	if d.charges != 1 {
		return fmt.Errorf("the shop has charged the card %d times", d.charges)
	}
	if i := slices.IndexFunc(replies, func(reply string) bool { return reply != want }); i >= 0 {
		return fmt.Errorf("the reply must be %q, but was %q", want, replies[i])
	}
	return nil
}

// prove runs `check` on the files of the server.
func (d *demo) prove() error {
	if err := d.server.stop(); err != nil {
		return err
	}
	d.sayCommand("check", d.server.dir)
	report, err := tool.Check(&tool.Target{FS: vfs.ReadOnly(), Path: d.server.dir, PlaceOf: d.PlaceOf})
	if err != nil {
		return err
	}
	var text strings.Builder
	if err := report.WriteText(&text); err != nil {
		return err
	}
	for line := range strings.Lines(text.String()) {
		d.say("  " + strings.TrimSuffix(line, "\n"))
	}
	if !report.Good() || report.Idem.Begun != 1 || report.Idem.Completed != 1 {
		return errors.New("the files do not prove that the payment was made once")
	}
	return nil
}
