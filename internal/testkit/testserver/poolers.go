package testserver

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// StartBouncer runs PgBouncer in transaction mode, otherwise at its defaults, and returns the URL that leads through it.
// Each setting is a line NAME = VALUE. If one asks for passwords, that of the user is "secret".
func (p *Postgres) StartBouncer(t testing.TB, settings ...string) string {
	t.Helper()
	program := Need(t, "pgbouncer")
	port := FreePort(t)
	p.WriteFile(t, "users.txt", `"hapax" "secret"`+"\n")
	p.WriteFile(t, port+".ini", fmt.Sprintf("[databases]\npostgres = host=%s\n[pgbouncer]\npool_mode = transaction\n"+
		"listen_addr = 127.0.0.1\nlisten_port = %s\nunix_socket_dir =\nauth_type = trust\nauth_file = users.txt\n%s\n", p.Dir, port, strings.Join(settings, "\n")))
	return p.startPooler(t, exec.Command(program, port+".ini"), port, syscall.SIGKILL)
}

// StartPgpool runs Pgpool-II in this backend_clustering_mode, and returns the URL that leads through it. Each setting is
// a line NAME = VALUE.
func (p *Postgres) StartPgpool(t testing.TB, mode string, settings ...string) string {
	t.Helper()
	program := Need(t, "pgpool")
	port := FreePort(t)
	dir := filepath.Join(p.Dir, port)
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	p.own(t, dir)
	p.WriteFile(t, port+"/pcp.conf", "")
	p.WriteFile(t, port+"/pgpool.conf", fmt.Sprintf(`backend_clustering_mode = '%[1]s'
backend_hostname0 = '%[2]s'
backend_port0 = 5432
backend_weight0 = 1
listen_addresses = '127.0.0.1'
port = %[3]s
pcp_listen_addresses = ''
socket_dir = '%[4]s'
pcp_socket_dir = '%[4]s'
logdir = '%[4]s'
pid_file_name = '%[4]s/pid'
pool_passwd = ''
sr_check_period = 0
num_init_children = 16
%[5]s
`, mode, p.Dir, port, dir, strings.Join(settings, "\n")))
	// After SIGKILL, its children and its shared memory would stay.
	return p.startPooler(t, exec.Command(program, "-n", "-f", dir+"/pgpool.conf", "-F", dir+"/pcp.conf"), port, syscall.SIGINT)
}

// startPooler runs cmd until the test ends, and returns its URL when it accepts connections.
func (p *Postgres) startPooler(t testing.TB, cmd *exec.Cmd, port string, stop syscall.Signal) string {
	t.Helper()
	var said bytes.Buffer
	cmd.Dir, cmd.Stderr, cmd.SysProcAttr = p.Dir, &said, &syscall.SysProcAttr{Credential: p.owns}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(stop)
		<-ended
	})
	for {
		if c, err := net.Dial("tcp", "127.0.0.1:"+port); err == nil {
			_ = c.Close()
			return "postgres://hapax@127.0.0.1:" + port + "/postgres"
		}
		select {
		case <-ended:
			t.Fatalf("%s has ended:\n%s", cmd.Path, &said)
		case <-time.After(10 * time.Millisecond):
		}
	}
}
