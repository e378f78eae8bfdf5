package testserver

import (
	"bytes"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Postgres is a PostgreSQL server with the user hapax and the database postgres. It uses no network, and
// runs as an unprivileged user if the test is root.
type Postgres struct {
	Dir      string   // has the socket and the data
	Settings []string // NAME=VALUE, for the next start

	bin  string
	owns *syscall.Credential // the user who runs it; nil if that is the user of the test
	cmd  *exec.Cmd
	said bytes.Buffer
	exit chan error
}

// StartPostgres returns a server that is removed when the test ends.
func StartPostgres(t testing.TB) *Postgres {
	t.Helper()
	p := NewPostgres(t)
	t.Cleanup(p.Remove)
	p.Create(t)
	return p
}

// NewPostgres returns a server that has only a directory. The caller must remove it.
func NewPostgres(t testing.TB) *Postgres {
	t.Helper()
	return &Postgres{bin: postgresBin(t), Dir: shortDir(t)}
}

// URL returns the URL of the database postgres.
func (p *Postgres) URL() string { return "postgres://hapax@/postgres?host=" + p.Dir }

// Create creates the database cluster and starts the server.
func (p *Postgres) Create(t testing.TB) {
	t.Helper()
	p.own(t, p.Dir)
	if err := p.initdb(); err != nil {
		t.Fatal(err)
	}
	p.Start(t)
}

// own gives a file to the user who runs the server.
func (p *Postgres) own(t testing.TB, path string) {
	t.Helper()
	if os.Getuid() == 0 {
		p.owns = unprivileged(t)
		if err := os.Chown(path, int(p.owns.Uid), int(p.owns.Gid)); err != nil {
			t.Fatal(err)
		}
	}
}

// WriteFile writes a file into Dir that only the server can read.
func (p *Postgres) WriteFile(t testing.TB, name, text string) {
	t.Helper()
	path := filepath.Join(p.Dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p.own(t, path)
}

// Start runs the server and returns when it accepts connections.
func (p *Postgres) Start(t testing.TB) {
	t.Helper()
	p.said.Reset()
	// A crash in these tests ends only the processes, so what they have written survives without a sync.
	p.cmd = p.command("postgres", "-D", p.data(), "-k", p.Dir, "-c", "listen_addresses=", "-c", "max_connections=400", "-c", "fsync=off")
	for _, setting := range p.Settings {
		p.cmd.Args = append(p.cmd.Args, "-c", setting)
	}
	p.cmd.Stdout, p.cmd.Stderr = &p.said, &p.said
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p.exit = make(chan error, 1)
	go func(cmd *exec.Cmd, exit chan<- error) { exit <- cmd.Wait() }(p.cmd, p.exit)

	for timeout := time.After(time.Minute); !p.ready(); {
		select {
		case ended := <-p.exit:
			p.cmd = nil
			t.Fatalf("postgres ended with %v:\n%s", ended, p.said.String())
		case <-timeout:
			t.Fatal("postgres is not ready after a minute")
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// ready reads the state from the server's lock file, as pg_ctl does, because this module has no driver.
func (p *Postgres) ready() bool {
	text, _ := os.ReadFile(filepath.Join(p.data(), "postmaster.pid")) // there may be none yet
	words := strings.Fields(string(text))
	return len(words) > 0 && words[0] == strconv.Itoa(p.cmd.Process.Pid) && words[len(words)-1] == "ready"
}

// Crash ends the server like a power cut: it writes nothing more, and the next start recovers
// from the log.
func (p *Postgres) Crash() { p.end(syscall.SIGQUIT) }

// Remove stops the server at once, even if clients are connected, and removes its files.
func (p *Postgres) Remove() {
	p.end(syscall.SIGINT)
	_ = os.RemoveAll(p.Dir)
}

func (p *Postgres) end(how syscall.Signal) {
	if p.cmd == nil {
		return
	}
	_ = p.cmd.Process.Signal(how) // it may have ended already
	<-p.exit
	p.cmd = nil
}

// command returns a command that runs as the owner of the directory.
func (p *Postgres) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(p.bin, name), args...)
	cmd.Dir = p.Dir
	cmd.Env = []string{"LC_ALL=C", "PATH=" + os.Getenv("PATH")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.owns, Setpgid: true}
	return cmd
}

func (p *Postgres) data() string { return filepath.Join(p.Dir, "data") }

// postgresBin returns the directory with the programs of the newest PostgreSQL. It does not use
// the directory of initdb on the PATH, because this may be a link, with no other program beside
// it.
func postgresBin(t testing.TB) string {
	t.Helper()
	var candidates []string
	if onPath, err := exec.LookPath("initdb"); err == nil {
		if real, err := filepath.EvalSymlinks(onPath); err == nil {
			candidates = append(candidates, filepath.Dir(real))
		}
	}
	installed, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // sorted by name
	for _, dir := range slices.Backward(installed) {
		candidates = append(candidates, dir)
	}
	for _, dir := range candidates {
		if isProgram(filepath.Join(dir, "initdb")) && isProgram(filepath.Join(dir, "postgres")) {
			return dir
		}
	}
	Missing(t, "PostgreSQL")
	return ""
}

func isProgram(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && info.Mode()&0o111 != 0
}

// shortDir returns a temporary directory with a short name, because the path of a Unix socket
// has at most about 100 bytes. t.TempDir does not work, because other users cannot enter it.
func shortDir(t testing.TB) string {
	t.Helper()
	base := os.TempDir()
	if len(base) > 60 {
		base = "/tmp"
	}
	dir, err := os.MkdirTemp(base, "hapaxpg")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// unprivileged returns the user for PostgreSQL if the test is root, because PostgreSQL refuses
// to run as root.
func unprivileged(t testing.TB) *syscall.Credential {
	t.Helper()
	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, errUID := strconv.ParseUint(u.Uid, 10, 32)
		gid, errGID := strconv.ParseUint(u.Gid, 10, 32)
		if errUID == nil && errGID == nil {
			return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid), NoSetGroups: true}
		}
	}
	t.Fatal("PostgreSQL does not run as root, and there is neither a user postgres nor a user nobody")
	return nil
}
