package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

var (
	subscribes   = []string{"subscribe", "psubscribe", "ssubscribe"}
	unsubscribes = []string{"unsubscribe", "punsubscribe", "sunsubscribe"}
	// reports are the commands whose reply is text for people, which is never quoted.
	reports = []string{"info", "lolwut", "client list", "client info", "cluster nodes", "cluster info",
		"memory doctor", "memory malloc-stats", "latency doctor", "latency graph"}
)

// startsWith reports whether the first words of command are one of the names.
func startsWith(command []string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		words := strings.Fields(name)
		return len(command) >= len(words) && slices.EqualFunc(words, command[:len(words)], strings.EqualFold)
	})
}

// runCommand prints the reply to a command. After SUBSCRIBE or MONITOR, it prints messages until the connection ends.
func (c *client) runCommand(command []string) error {
	r, err := c.exchangeWithOwner(command)
	if startsWith(command, "shutdown") && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)) {
		return nil
	}
	if err != nil {
		return err
	}
	c.noteState(command, r)
	switch {
	case r.isError() && c.failsOnError && len(c.command) > 0: // redis-cli ignores -e for lines
		return errors.New(r.text)
	case r.isError() || c.inMulti:
	case startsWith(command, reports...):
		return c.print(r.raw())
	case startsWith(command, subscribes...):
		if !c.raw {
			fmt.Fprintln(c.Stdout, "Reading messages... (press Ctrl-C to quit)")
		}
		return c.printReplies(r, endless)
	case startsWith(command, "monitor"):
		return c.printReplies(r, endless)
	case startsWith(command, unsubscribes...): // each channel gets a reply
		return c.printReplies(r, max(len(command)-1, 1))
	}
	return c.printReply(r)
}

const endless = -1

// printReplies prints r and the replies after it, count in all.
func (c *client) printReplies(r reply, count int) error {
	for printed := 1; ; printed++ {
		err := c.printReply(r)
		if err != nil || printed == count {
			return err
		}
		r, err = c.server.receive()
		if err != nil {
			return err
		}
	}
}

func (c *client) printReply(r reply) error {
	if c.raw {
		return c.print(r.raw() + "\n")
	}
	return c.print(r.formatted(0))
}

// noteState remembers what the prompt shows, and what a connection to another node must repeat.
func (c *client) noteState(command []string, r reply) {
	switch {
	case startsWith(command, "exec", "discard"):
		c.inMulti = false
	case r.isError():
	case startsWith(command, "reset"):
		c.inMulti, c.database, c.resp3, c.user, c.password = false, 0, false, "", ""
	case c.inMulti || startsWith(command, "multi"):
		c.inMulti = true
	case startsWith(command, "select") && len(command) == 2:
		c.database, _ = strconv.Atoi(command[1]) // the server has accepted the number
	case startsWith(command, "auth") && len(command) == 2:
		c.user, c.password = "", command[1]
	case startsWith(command, "auth") && len(command) == 3:
		c.user, c.password = command[1], command[2]
	}
}

// exchange sends a command, and returns its first reply. Push messages that arrive before it are printed for people only.
func (c *client) exchange(command []string) (reply, error) {
	if err := c.server.send(command); err != nil {
		return reply{}, err
	}
	expectsPush := startsWith(command, subscribes...) || startsWith(command, unsubscribes...)
	for {
		r, err := c.server.receive()
		if err != nil || r.kind != kindPush || expectsPush {
			return r, err
		}
		if !c.raw {
			fmt.Fprint(c.Stdout, r.formatted(0))
		}
	}
}

var moved = regexp.MustCompile(`^MOVED (\d+) \[?(\S*?)\]?:(\d{1,5})$`)

// maxRedirects ends a loop between nodes that disagree about a slot.
const maxRedirects = 16

// exchangeWithOwner is exchange, and follows MOVED if -c is given. It does not follow for a part of a transaction,
// because the other node would run that command alone.
func (c *client) exchangeWithOwner(command []string) (reply, error) {
	for redirects := 0; ; redirects++ {
		r, err := c.exchange(command)
		if err != nil || !r.isError() || !c.followsMoved || c.inMulti || redirects == maxRedirects {
			return r, err
		}
		to := moved.FindStringSubmatch(r.text)
		if to == nil {
			return r, nil
		}
		c.socket, c.host = "", cmp.Or(to[2], c.host)
		c.port, _ = strconv.Atoi(to[3]) // the pattern allows only digits
		if len(c.command) == 0 {
			fmt.Fprintf(c.Stdout, "-> Redirected to slot [%s] located at %s\n", to[1], c.address())
		}
		if err := c.connect(); err != nil {
			return reply{}, err
		}
	}
}
