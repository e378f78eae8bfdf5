package demo

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hapaxkv/hapax/internal/resp"
)

// server is a server of the demo: this program in a process of its own, so that it can be
// killed.
type server struct {
	dir  string
	addr string
	args []string

	cmd   *exec.Cmd
	log   bytes.Buffer
	ended chan struct{} // closed when the process has ended
}

// newServer returns a server with its files in dir. It does not run yet.
func newServer(dir string) (*server, error) {
	addr, err := freeAddress()
	if err != nil {
		return nil, err
	}
	_, port, err := net.SplitHostPort(addr)
	return &server{dir: dir, addr: addr, args: []string{"--port", port, "--dir", dir}}, err
}

// newCluster returns three nodes with their files below dir.
func newCluster(dir string) (nodes []*server, err error) {
	var all, busPorts []string
	for i := range 3 {
		s, err := newServer(filepath.Join(dir, strconv.Itoa(i+1)))
		if err != nil {
			return nil, err
		}
		bus, err := freeAddress()
		if err != nil {
			return nil, err
		}
		_, busPort, _ := net.SplitHostPort(bus) // cannot fail: freeAddress made it
		nodes, all, busPorts = append(nodes, s), append(all, s.addr+"@"+busPort), append(busPorts, busPort)
	}
	for i, s := range nodes {
		if err := os.Mkdir(s.dir, 0o700); err != nil {
			return nil, err
		}
		s.args = append(s.args, "--cluster-port", busPorts[i], "--cluster-nodes", strings.Join(all, ","))
	}
	return nodes, nil
}

// hangTimeout turns a hang into an error. A slow disk needs much less.
const hangTimeout = 30 * time.Second

// start starts the process and does not wait for it.
func (s *server) start(ctx context.Context, subcommand []string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, program, slices.Concat(subcommand, s.args)...)
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "HAPAX_") { // these configure the user's server
			cmd.Env = append(cmd.Env, e)
		}
	}
	s.log.Reset()
	cmd.Stdout, cmd.Stderr = &s.log, &s.log
	if err := cmd.Start(); err != nil {
		return err
	}
	s.cmd, s.ended = cmd, make(chan struct{})
	go func() {
		_ = cmd.Wait() // the exit code is in ProcessState
		close(s.ended)
	}()
	return nil
}

// awaitLeader returns the server that accepts writes, when all others could take over.
func awaitLeader(servers []*server) (*server, error) {
	ready := "role:master"
	if len(servers) > 1 {
		ready = "min_slaves_good_slaves:" + strconv.Itoa(len(servers)-1) // only the leader says this
	}
	for {
		for _, s := range servers {
			select {
			case <-s.ended:
				return nil, fmt.Errorf("the server did not start:\n%s", s.log.String())
			case <-time.After(10 * time.Millisecond):
			}
			info, err := askOnce(s.addr, []string{"INFO", "replication"})
			if err != nil || !strings.Contains(info, ready) {
				continue
			}
			if pong, _ := askOnce(s.addr, []string{"PING"}); pong == "PONG" { // not while it loads
				return s, nil
			}
		}
	}
}

// freeAddress returns an address on this machine that nobody uses.
func freeAddress() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close()
	return l.Addr().String(), nil
}

func (s *server) pid() int { return s.cmd.Process.Pid }

// kill ends the server at once, like a crash. If it does not run, it does nothing.
func (s *server) kill() {
	if s.ended != nil {
		_ = s.cmd.Process.Kill()
		<-s.ended
	}
}

// stop ends the server in order.
func (s *server) stop() error {
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	<-s.ended
	if !s.cmd.ProcessState.Success() {
		return fmt.Errorf("the server did not stop in order:\n%s", s.log.String())
	}
	return nil
}

// ask sends all commands at once, each on a connection of its own, and returns the replies.
func (s *server) ask(commands [][]string) ([]string, error) {
	replies, errs := make([]string, len(commands)), make([]error, len(commands))
	var all sync.WaitGroup
	for i, command := range commands {
		all.Go(func() { replies[i], errs[i] = askOnce(s.addr, command) })
	}
	all.Wait()
	return replies, errors.Join(errs...)
}

// askOnce sends one command and returns the reply. The elements of an array have spaces between them.
func askOnce(addr string, command []string) (string, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if err := errors.Join(conn.SetDeadline(time.Now().Add(hangTimeout)), sendCommand(conn, command...)); err != nil {
		return "", err
	}
	return readReply(bufio.NewReader(conn))
}

func readReply(r *bufio.Reader) (string, error) {
	line, err := r.ReadString('\n')
	if line = strings.TrimRight(line, "\r\n"); err != nil || line == "" {
		return "", err
	}
	n, _ := strconv.Atoi(line[1:]) // of the bytes or elements that follow
	switch line[0] {
	case '$':
		text := make([]byte, n+len("\r\n"))
		_, err := io.ReadFull(r, text)
		return string(text[:n]), err
	case '*':
		words := make([]string, n)
		for i := range words {
			if words[i], err = readReply(r); err != nil {
				return "", err
			}
		}
		return strings.Join(words, " "), nil
	case ':', '+':
		return line[1:], nil
	}
	return line, nil
}

func sendCommand(conn net.Conn, args ...string) error {
	var w resp.Writer
	w.Array(len(args))
	for _, a := range args {
		w.BulkString(a)
	}
	_, err := conn.Write(w.Buf)
	return err
}
