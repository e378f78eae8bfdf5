// Package cli is a small client with the flags and the output of redis-cli, for a container that has no other client.
// It runs one command, or the lines of its input. It ends when its connection is lost, and never sends a command again
// that the server may have run.
package cli

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"golang.org/x/term"

	"github.com/hapaxkv/hapax/internal/resp"
)

// Process is what the client gets from its surroundings.
type Process struct {
	Name, Version  string // for --help and --version
	Args, Environ  []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Signals        <-chan os.Signal // each of them ends the client
}

// Run returns the exit code. As with redis-cli, an error reply counts as success, unless -e is given.
func Run(p Process) int {
	terminal, _ := term.GetState(descriptorOf(p.Stdin)) // nil if the input is no terminal
	done := make(chan error, 1)
	go func() { done <- run(p) }()
	select {
	case signal := <-p.Signals:
		if terminal != nil && signal == os.Interrupt {
			_ = term.Restore(descriptorOf(p.Stdin), terminal) // --askpass may have turned the echo off
		}
		return 130
	case err := <-done:
		if err == nil {
			return 0
		}
		if err != errNoReader {
			fmt.Fprintln(p.Stderr, err)
		}
		return 1
	}
}

// errNoReader says that the reader of the output has closed it, as head does.
var errNoReader = errors.New("the output is closed")

// client runs commands on one connection at a time, and prints their replies.
type client struct {
	Process
	options
	input   *bufio.Reader
	server  *connection
	inMulti bool
}

func run(p Process) error {
	o, err := parseOptions(p.Args, !isTerminal(p.Stdout))
	c := &client{Process: p, options: o, input: bufio.NewReader(p.Stdin)}
	switch {
	case errors.Is(err, flag.ErrHelp):
		return c.print(fmt.Sprintf(help, p.Name))
	case err != nil:
		return fmt.Errorf("%s: %w. See %[1]s --help", p.Name, err)
	case o.printsVersion:
		return c.print(fmt.Sprintf("%s (Hapax %s)\n", p.Name, p.Version))
	}
	if err := c.findPassword(); err != nil {
		return err
	}
	defer c.disconnect()
	if err := c.connect(); err != nil {
		return err
	}
	if len(c.command) == 0 {
		return c.runLines()
	}
	if c.lastFromInput {
		last, err := io.ReadAll(c.input)
		if err != nil {
			return err
		}
		c.command = append(c.command, string(last))
	}
	return c.runCommand(c.command)
}

func (c *client) runLines() error {
	prompts := isTerminal(c.Stdin)
	for {
		if prompts {
			fmt.Fprint(c.Stdout, c.prompt())
		}
		line, err := c.input.ReadString('\n')
		if err != nil && err != io.EOF {
			return err
		}
		words, balanced := resp.Words(strings.TrimRight(line, "\r\n"))
		switch {
		case line == "", startsWith(words, "quit", "exit"):
			return nil
		case !balanced:
			err = c.print("Invalid argument(s)\n")
		case len(words) == 0:
			continue
		default:
			err = c.runCommand(words)
		}
		if err != nil {
			return err
		}
	}
}

func (c *client) prompt() string {
	text := c.address()
	if c.database != 0 {
		text += fmt.Sprintf("[%d]", c.database)
	}
	if c.inMulti {
		text += "(TX)"
	}
	return text + "> "
}

func (c *client) print(text string) error {
	_, err := io.WriteString(c.Stdout, text)
	if errors.Is(err, syscall.EPIPE) {
		return errNoReader
	}
	return err
}

// descriptorOf returns -1 if stream is no file.
func descriptorOf(stream any) int {
	file, ok := stream.(*os.File)
	if !ok {
		return -1
	}
	return int(file.Fd())
}

func isTerminal(stream any) bool { return term.IsTerminal(descriptorOf(stream)) }
