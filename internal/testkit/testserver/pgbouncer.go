package testserver

import (
	"bytes"
	"fmt"
	"net"
	"os/exec"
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
	var said bytes.Buffer
	cmd := exec.Command(program, port+".ini")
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
		_ = cmd.Process.Kill()
		<-ended
	})
	for {
		if c, err := net.Dial("tcp", "127.0.0.1:"+port); err == nil {
			_ = c.Close()
			return "postgres://hapax@127.0.0.1:" + port + "/postgres"
		}
		select {
		case <-ended:
			t.Fatalf("pgbouncer has ended:\n%s", &said)
		case <-time.After(10 * time.Millisecond):
		}
	}
}
