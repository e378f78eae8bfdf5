package cli

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/term"

	"github.com/hapaxkv/hapax/internal/base/secretenv"
	"github.com/hapaxkv/hapax/internal/resp"
)

// findPassword takes the password from the keyboard, a flag or the environment, in this order.
func (c *client) findPassword() (err error) {
	switch {
	case c.asksPassword:
		c.password, err = c.askPassword()
	case c.password == "":
		warn := func(text string) { fmt.Fprintln(c.Stderr, "Warning:", text) }
		c.password, err = secretenv.Source{Environ: c.Environ, Read: os.ReadFile, Warn: warn}.Get("REDISCLI_AUTH")
	case !c.noAuthWarning:
		fmt.Fprintln(c.Stderr, "Warning: Using a password with '-a' or '-u' option on the command line interface may not be safe.")
	}
	return err
}

func (c *client) askPassword() (string, error) {
	if isTerminal(c.Stdin) {
		fmt.Fprint(c.Stderr, "Please input password: ")
		defer fmt.Fprintln(c.Stderr)
		password, err := term.ReadPassword(descriptorOf(c.Stdin))
		return string(password), err
	}
	line, _ := c.input.ReadString('\n')
	if line == "" {
		return "", errors.New("--askpass has no input to read the password from. Give docker exec the flags -it")
	}
	return strings.TrimRight(line, "\r\n"), nil
}

// connect replaces the connection by one to the address in the options. Unlike redis-cli, the client ends if a step of
// the login fails. Otherwise its commands would run as another user, or in another database.
func (c *client) connect() (err error) {
	c.disconnect()
	c.server, err = c.dial()
	if err != nil {
		return &networkError{"Could not connect to Redis at " + c.address(), err}
	}
	for _, command := range c.login() {
		r, err := c.exchange(command)
		if err != nil {
			return err
		}
		switch {
		case !r.isError():
		case strings.Contains(r.text, "without any password configured"): // the user is default, as it was meant
			fmt.Fprintln(c.Stderr, "AUTH failed:", r.text)
		default:
			return fmt.Errorf("%s failed: %s", command[0], r.text)
		}
	}
	return nil
}

func (c *client) disconnect() {
	if c.server != nil {
		_ = c.server.Close()
	}
}

// login returns the commands with which each connection begins.
func (o *options) login() (commands [][]string) {
	if o.user != "" {
		commands = append(commands, []string{"AUTH", o.user, o.password})
	} else if o.password != "" {
		commands = append(commands, []string{"AUTH", o.password})
	}
	if o.database != 0 {
		commands = append(commands, []string{"SELECT", strconv.Itoa(o.database)})
	}
	if o.resp3 {
		commands = append(commands, []string{"HELLO", "3"})
	}
	return commands
}

type connection struct {
	net.Conn
	replies *bufio.Reader
}

func (o *options) dial() (*connection, error) {
	network, dial := "tcp", net.Dial
	if o.socket != "" {
		network = "unix"
	}
	if o.tls.On {
		dial = (&tls.Dialer{Config: o.tls.ClientConfig()}).Dial
	}
	conn, err := dial(network, o.address())
	if err != nil {
		return nil, err
	}
	return &connection{conn, bufio.NewReader(conn)}, nil
}

func (c *connection) send(command []string) error {
	var w resp.Writer
	w.Array(len(command))
	for _, word := range command {
		w.BulkString(word)
	}
	if _, err := c.Write(w.Buf); err != nil {
		return &networkError{"Error", err}
	}
	return nil
}

func (c *connection) receive() (reply, error) {
	r, err := readReply(c.replies, 0)
	if err != nil {
		return r, &networkError{"Error", err}
	}
	return r, nil
}

// networkError has the words of redis-cli, because scripts look for them.
type networkError struct {
	prefix string
	cause  error
}

func (e *networkError) Unwrap() error { return e.cause }

func (e *networkError) Error() string {
	var errno syscall.Errno
	switch {
	case errors.Is(e.cause, io.EOF):
		return e.prefix + ": Server closed the connection"
	case errors.As(e.cause, &errno):
		return e.prefix + ": " + strings.ToUpper(errno.Error()[:1]) + errno.Error()[1:]
	}
	return e.prefix + ": " + e.cause.Error()
}
