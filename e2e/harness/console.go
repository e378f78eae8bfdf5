package harness

import (
	"bufio"
	"net/url"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/internal/app/ops"
)

// RunningConsole is a process of hapax console.
type RunningConsole struct {
	Link, Base string
	cmd        *exec.Cmd
}

func StartConsole(t *testing.T, env []string, args ...string) RunningConsole {
	t.Helper()
	bin, err := ToolsBinary()
	if err != nil {
		t.Fatal(err)
	}
	cmd, log := exec.Command(bin, append([]string{"console", "--listen", "127.0.0.1:0"}, args...)...), &LogBuffer{}
	cmd.Env, cmd.Stderr = CleanEnv(env...), log
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	c := RunningConsole{cmd: cmd}
	t.Cleanup(func() { _ = c.Stop() })
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatalf("the console prints no link: %v\n%s", err, log)
	}
	c.Link = strings.TrimSpace(line)
	c.Base, _, _ = strings.Cut(c.Link, "/?")
	return c
}

func (c RunningConsole) Stop() error {
	_ = c.cmd.Process.Signal(syscall.SIGTERM)
	return c.cmd.Wait()
}

func (c RunningConsole) PageOf(key string) string {
	return c.Base + "/operations/show?key=" + url.QueryEscape(ops.QuoteKey(key))
}
