package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hapaxkv/hapax/bench/load"
	"github.com/hapaxkv/hapax/internal/testkit/testcert"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// Names of servers.
const (
	hapax     = "hapax"
	before    = "before" // the other build of Hapax
	reference = "redis"  // ratios are to Redis, unless there is another build
	valkey    = "valkey"
)

// contender is a server to compare.
type contender struct {
	name   string
	binary string
	args   []string
}

func (c contender) isHapax() bool { return strings.HasPrefix(c.name, hapax) || c.name == before }

// contenders are Hapax, and the other build or what is on the PATH.
func contenders(o options) ([]contender, error) {
	all := []contender{{name: hapax, binary: o.hapax}}
	if o.before != "" {
		all = append(all, contender{name: before, binary: o.before})
	}
	for _, c := range all {
		if _, err := os.Stat(c.binary); err != nil {
			return nil, fmt.Errorf("no server to compare (-hapax, -before): %w", err)
		}
	}
	for _, name := range []string{reference, valkey} {
		if path, err := exec.LookPath(name + "-server"); err == nil && o.before == "" {
			all = append(all, contender{name: name, binary: path})
		}
	}
	return all, nil
}

// Where a server keeps its data.
var (
	inMemory = []string{"--appendonly", "no"}
	durable  = []string{"--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"}
)

// process is a running server.
type process struct {
	contender
	cmd        *exec.Cmd
	pid        int
	port       string
	tlsPort    string       // "": none
	leaderPort string       // "": none
	relay      net.Listener // through which the other nodes reach it; nil: none
	dir        string
	certs      string // the directory of its certificate; "": none
	log        bytes.Buffer
	done       chan struct{}
	scripts    map[string]string // digests by name
	hasIfEq    bool              // Redis or Valkey knows SET with IFEQ
	threaded   *process          // the same server with io-threads; nil if there is none
	others     []*process        // nodes with the same data
	holds      keySet            // what is there, as far as it is known
	begun      uint64            // numbers of operations up to here are taken
}

// start runs a contender in a new directory.
func start(c contender, args ...string) (*process, error) {
	dir, err := leftovers.tempDir()
	if err != nil {
		return nil, err
	}
	return startIn(c, dir, args...)
}

// startIn runs a contender on what is in dir. It returns when the server has loaded
// everything.
func startIn(c contender, dir string, args ...string) (*process, error) {
	port, err := freePort()
	if err != nil {
		return nil, err
	}
	p, err := launch(c, dir, port, args...)
	if err != nil {
		return nil, err
	}
	if err = p.ready(); err == nil {
		err = p.loadScripts()
	}
	if err != nil {
		p.stop()
		return nil, fmt.Errorf("%s: %w", c.name, err)
	}
	return p, nil
}

// launch starts a contender and does not wait for it.
func launch(c contender, dir, port string, args ...string) (p *process, err error) {
	p = &process{contender: c, port: port, dir: dir}
	p.cmd = exec.Command(c.binary, c.arguments(dir, port, args)...)
	p.cmd.Stdout, p.cmd.Stderr = &p.log, &p.log
	if p.done, err = leftovers.start(p.cmd); err != nil {
		return nil, err
	}
	p.pid = p.cmd.Process.Pid
	return p, nil
}

func freePort() (string, error) {
	port, release, err := testserver.ReservePort()
	if err == nil {
		time.AfterFunc(time.Minute, release) // the server listens by then
	}
	return port, err
}

// newCertificate returns the directory of a new one, and the settings of a server that uses it.
func newCertificate() (dir string, settings []string, err error) {
	if dir, err = leftovers.tempDir(); err != nil {
		return "", nil, err
	}
	authority, err := testcert.New(dir)
	if err != nil {
		return dir, nil, err
	}
	return dir, []string{"--tls-auth-clients", "no", "--tls-ca-cert-file", filepath.Join(dir, "ca.crt"),
		"--tls-cert-file", filepath.Join(dir, "node.crt"), "--tls-key-file", filepath.Join(dir, "node.key")}, authority.Issue("node")
}

func (p *process) ready() error {
	for deadline := time.Now().Add(10 * time.Minute); time.Now().Before(deadline); {
		if reply, err := p.ask("PING"); err == nil && reply == "+PONG" {
			return nil
		}
		select {
		case <-p.done:
			return fmt.Errorf("the server ended:\n%s", p.log.String())
		case <-time.After(5 * time.Millisecond):
		}
	}
	return errors.New("the server didn't answer within 10 minutes")
}

// stop ends the server and removes its files.
func (p *process) stop() {
	if p.threaded != nil {
		p.threaded.stop()
	}
	for _, other := range p.others {
		other.stop()
	}
	if p.relay != nil {
		p.relay.Close()
	}
	p.end()
	leftovers.remove(p.dir)
	leftovers.remove(p.certs)
}

// end ends the server in order, and keeps its files.
func (p *process) end() {
	select {
	case <-p.done: // another process may have its number by now
		return
	default:
		syscall.Kill(p.pid, syscall.SIGTERM)
	}
	select {
	case <-p.done:
	case <-time.After(time.Minute):
		syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
		<-p.done
	}
}

func (p *process) addr() string { return "127.0.0.1:" + p.port }

// forClients says where a load connects. If the server has TLS, its plain port is only for our questions.
func (p *process) forClients() (addr string, config *tls.Config) {
	if p.tlsPort == "" {
		return p.addr(), nil
	}
	return "127.0.0.1:" + p.tlsPort, &tls.Config{InsecureSkipVerify: true}
}

// ask sends one command and returns the first line of its reply, or the text of a
// bulk string.
func (p *process) ask(args ...string) (string, error) {
	c, err := net.Dial("tcp", p.addr())
	if err != nil {
		return "", err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(5 * time.Minute)) // SAVE takes long
	command := load.NewCommand(args...)
	if _, err := c.Write(command.Append(nil, 0)); err != nil {
		return "", err
	}
	r := bufio.NewReader(c)
	line, err := r.ReadString('\n')
	line = strings.TrimSpace(line)
	if err != nil || !strings.HasPrefix(line, "$") {
		return line, err
	}
	n, err := strconv.Atoi(line[1:])
	text := make([]byte, max(n, 0))
	if err == nil {
		_, err = io.ReadFull(r, text)
	}
	return string(text), err
}

func (p *process) mustAsk(want string, args ...string) error {
	if reply, err := p.ask(args...); err != nil || reply != want {
		return fmt.Errorf("%s of %s: %q, %v", strings.Join(args, " "), p.name, reply, err)
	}
	return nil
}

// info is a field of INFO; "" when there is none.
func (p *process) info(section, field string) (string, error) {
	text, err := p.ask("INFO", section)
	_, text, _ = strings.Cut(text, "\n"+field+":")
	text, _, _ = strings.Cut(text, "\r\n")
	return text, err
}

func (p *process) infoNumber(section, field string) (float64, error) {
	text, err := p.info(section, field)
	if err != nil {
		return 0, err
	}
	v, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0, fmt.Errorf("%s in INFO of %s: %w", field, p.name, err)
	}
	return v, nil
}

// keys is how many the server has.
func (p *process) keys() (int, error) {
	text, err := p.ask("DBSIZE")
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimPrefix(text, ":"))
}

func (p *process) hasKeys(n uint64) bool {
	text, err := p.info("keyspace", "db0")
	return err == nil && strings.HasPrefix(text, fmt.Sprintf("keys=%d,", n))
}

func (p *process) flush() error {
	p.holds = keySet{}
	if !p.isHapax() {
		return p.mustAsk("+OK", "FLUSHALL")
	}
	return errors.Join( // the right is taken back, so that the loads measure the defaults
		p.mustAsk("+OK", "ACL", "SETUSER", "default", "skip-idem-protect"),
		p.mustAsk("+OK", "FLUSHALL"),
		p.mustAsk("+OK", "ACL", "SETUSER", "default", "idem-protect"))
}

// fill sends n requests of about that many bytes.
func (p *process) fill(n, bytes int, source load.Source) error {
	_, err := load.Run(load.Plan{Addr: p.addr(), Groups: []load.Group{{
		Clients: 2, Pipeline: max(1, 1<<16/(bytes+50)), Requests: n, New: func(int) load.Source { return source },
	}}})
	if err != nil {
		return fmt.Errorf("filling %s: %w", p.name, err)
	}
	return nil
}

// resident is the memory of the server in bytes.
func (p *process) resident() (float64, error) {
	fields := strings.Fields(fileText(fmt.Sprintf("/proc/%d/statm", p.pid)))
	if len(fields) < 2 {
		return 0, errors.New("no memory in /proc/PID/statm")
	}
	pages, err := strconv.Atoi(fields[1])
	return float64(pages * os.Getpagesize()), err
}

// peakResident returns the most memory that a process has had, or 0 if it has ended.
func peakResident(pid int) float64 {
	_, text, _ := strings.Cut(fileText(fmt.Sprintf("/proc/%d/status", pid)), "VmHWM:")
	text, _, _ = strings.Cut(text, "kB")
	kib, _ := strconv.ParseFloat(strings.TrimSpace(text), 64)
	return kib * 1024
}

// eachFile calls visit with the path of each file of the server.
func (p *process) eachFile(visit func(path string) error) error {
	return filepath.WalkDir(p.dir, func(path string, d os.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			err = visit(path)
		}
		if errors.Is(err, os.ErrNotExist) { // removed meanwhile
			return nil
		}
		return err
	})
}

// disk is the size of the server's files in bytes.
func (p *process) disk() (sum float64, err error) {
	err = p.eachFile(func(path string) error {
		info, err := os.Stat(path)
		if err == nil {
			sum += float64(info.Size())
		}
		return err
	})
	return sum, err
}

// cacheFiles reads the server's files, because a system may drop pages from its cache even while memory is free.
func (p *process) cacheFiles() error {
	return p.eachFile(func(path string) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		_, err = io.Copy(io.Discard, f)
		return err
	})
}

// fileText is "" for a file that can't be read.
func fileText(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}
