package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// After SIGTERM and SIGINT the process ends with exit code 0. The next start has all data.
func TestStopInOrder(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		t.Run(sig.String(), func(t *testing.T) {
			dir := t.TempDir()
			s := harness.Start(t, dir)
			c := harness.Dial(t, s)
			c.Want("+OK", "SET a 1")
			c.Want(`["acquired"]`, "IDEM order:42 BEGIN digest attempt 600000")
			token, fence := claimMessage(c)
			c.Want("1", "DEDUP message:8 ACCEPT "+token)
			c.Want("+OK", "SELECT 5")
			c.Want("+OK", "SET b 2 PXAT 4102444800123")
			if code := s.Stop(sig); code != 0 {
				t.Errorf("exit code %d, want 0:\n%s", code, harness.Tail(s.Log.String(), 20))
			}
			c.Closed()

			c = harness.Dial(t, harness.Start(t, dir))
			c.Want(`"1"`, "GET a")
			c.Want(`["pending"]`, "IDEM order:42 BEGIN digest attempt 600000")
			c.Want(`["duplicate"]`, "DEDUP message:8 CLAIM 600000")
			c.Want("-SETTLED The token has accepted this claim already", "DEDUP message:8 ACCEPT "+token)
			c.Want("1", "DELEX message:8")
			if _, next := claimMessage(c); next <= fence {
				t.Errorf("the fence is %d after %d", next, fence)
			}
			c.Want("+OK", "SELECT 5")
			c.Want("4102444800123", "PEXPIRETIME b")
		})
	}
}

// claimMessage claims message:8, which must be free.
func claimMessage(c *harness.Wire) (token string, fence int64) {
	c.T.Helper()
	got := c.Do("DEDUP", "message:8", "CLAIM", "600000")
	if _, err := fmt.Sscanf(got, `["claimed" %q %d]`, &token, &fence); err != nil {
		c.T.Fatalf("%s: %v", got, err)
	}
	return token, fence
}

// SHUTDOWN ends the process in the same way as SIGTERM.
func TestShutdownCommand(t *testing.T) {
	dir := t.TempDir()
	s := harness.Start(t, dir)
	c := harness.Dial(t, s)
	c.Want("+OK", "SET a 1")
	c.Send(harness.Encode("SHUTDOWN"))
	if code := s.Wait(); code != 0 {
		t.Errorf("exit code %d, want 0", code)
	}
	if said := c.Closed(); said != "" {
		t.Errorf("SHUTDOWN answered %q", said)
	}
	harness.Dial(t, harness.Start(t, dir)).Want(`"1"`, "GET a")
}

// A second server on the same directory refuses to start, and does not affect the first one.
func TestOneServerPerDir(t *testing.T) {
	dir := t.TempDir()
	first := harness.Start(t, dir)
	c := harness.Dial(t, first)
	c.Want("+OK", "SET a 1")
	second := harness.Launch(t, dir)
	if code := second.Wait(); code == 0 {
		t.Error("the second server ended with 0")
	}
	if said := second.Log.String(); !strings.Contains(said, dir) {
		t.Errorf("the second server doesn't say which directory is taken:\n%s", said)
	}
	c.Want("+OK", "SET a 2")
	first.Kill()
	harness.Dial(t, harness.Start(t, dir)).Want(`"2"`, "GET a")
}

// No client sees a part of the data: while a long log is loaded, commands get LOADING.
func TestLoading(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := harness.Start(t, dir, "--appendfsync", "no")
	c := harness.Dial(t, s)
	const rounds, perRound = 30, 5000
	value := strings.Repeat("v", 100)
	for r := range rounds {
		var batch []byte
		for i := range perRound {
			batch = append(batch, harness.Encode("SET", fmt.Sprintf("k:%d:%d", r, i), value)...)
		}
		c.Send(batch)
		for range perRound {
			if got := c.Reply().String(); got != "+OK" {
				t.Fatal(got)
			}
		}
	}
	if code := s.Stop(syscall.SIGTERM); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	s = harness.Launch(t, dir)
	s.FirstReply("-LOADING", "+PONG")
	c = harness.Dial(t, s)
	var size string
	harness.WaitFor(t, func() bool { size = c.Do("DBSIZE"); return !strings.HasPrefix(size, "-LOADING") }, "the load does not end")
	harness.WantEqual(t, fmt.Sprint(rounds*perRound), size)
	if got := c.Info("loading"); got != "0" {
		t.Errorf("loading:%s after the load", got)
	}
}

// With appendonly no and no save rules, the server writes no file, and is empty after a
// restart.
func TestNothingOnDisk(t *testing.T) {
	dir := t.TempDir()
	s := harness.Start(t, dir, "--appendonly", "no", "--save", "")
	harness.Dial(t, s).Want("+OK", "SET a 1")
	if code := s.Stop(syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d", code)
	}
	if n := dirSizeBytes(t, dir); n != 0 {
		t.Errorf("%d bytes on disk", n)
	}
	harness.Dial(t, harness.Start(t, dir, "--appendonly", "no", "--save", "")).Want("nil", "GET a")
}

// TestCommandLine checks the output and exit codes of the binary when it does not start a
// server.
func TestCommandLine(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	good := write("good.conf", "# a comment\nport 6390\nappendfsync always\nsave 3600 1\nmaxmemory 100mb\nrdbcompression yes\n")
	typo := write("typo.conf", "port 6390\nappendfsink always\n")
	bad := write("bad.conf", "port 6390\nmaxmemory lots\n")
	for _, test := range []struct {
		name string
		env  []string
		args []string
		code int
		says []string
	}{
		{"version", nil, []string{"--version"}, 0, []string{"Hapax"}},
		{"help", nil, []string{"--help"}, 0, []string{"--port", "--check-config"}},
		{"good file", nil, []string{good, "--check-config"}, 0, nil},
		{"unknown directive names the nearest", nil, []string{typo, "--check-config"}, 1, []string{"typo.conf:2", "appendfsink", "appendfsync"}},
		{"unknown directive stops a start", nil, []string{typo}, 1, []string{"typo.conf:2", "appendfsync"}},
		{"bad value", nil, []string{bad, "--check-config"}, 1, []string{"bad.conf:2", "maxmemory"}},
		{"unknown flag names the nearest", nil, []string{"--appendfsink", "no", "--check-config"}, 1, []string{"appendfsync"}},
		{"bad environment", []string{"HAPAX_PORT=many"}, []string{"--check-config"}, 1, []string{"HAPAX_PORT"}},
		{"no such file", nil, []string{filepath.Join(dir, "none.conf")}, 1, []string{"none.conf"}},
		{"nobody to be healthy", []string{"HAPAX_PORT=" + testserver.FreePort(t)}, []string{"--healthcheck"}, 1, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			code, said := harness.Hapax(t, test.env, test.args...)
			if code != test.code {
				t.Errorf("exit code %d, want %d", code, test.code)
			}
			for _, want := range test.says {
				if !strings.Contains(said, want) {
					t.Errorf("it doesn't mention %q", want)
				}
			}
			if t.Failed() {
				t.Log(said)
			}
		})
	}
}

// The health check of the container works with the address and password from the environment.
func TestHealthcheck(t *testing.T) {
	s := harness.Launch(t, t.TempDir(), "--requirepass", "sesame")
	s.Pass = "sesame"
	s.Ready()
	if code, said := harness.Hapax(t, []string{"HAPAX_PORT=" + s.Port, "HAPAX_REQUIREPASS=sesame"}, "--healthcheck"); code != 0 {
		t.Errorf("exit code %d of a healthy server: %s", code, said)
	}
	if code, said := harness.Hapax(t, []string{"HAPAX_PORT=" + s.Port, "HAPAX_REQUIREPASS=wrong"}, "--healthcheck"); code != 1 {
		t.Errorf("exit code %d with a wrong password: %s", code, said)
	}
}

// The arguments that users of the official Redis image write after the image's name also work
// here.
func TestArguments(t *testing.T) {
	dir := t.TempDir()
	conf := filepath.Join(dir, "redis.conf")
	if err := os.WriteFile(conf, []byte("requirepass fromfile\nmaxclients 123\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name  string
		first []string
		want  string
	}{
		{"flags", nil, "10000"},
		{"a file", []string{conf}, "123"},
		{"our name", []string{"hapax-server"}, "10000"},
		{"our name and a file", []string{"hapax-server", conf}, "123"},
		{"redis's name", []string{"redis-server", conf}, "123"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := harness.LaunchArgs(t, dir, nil, test.first, "--requirepass", "typed")
			s.Pass = "typed"
			s.Ready()
			c := harness.Dial(t, s)
			c.Want("+OK", "AUTH typed")
			c.Want(fmt.Sprintf("[\"maxclients\" %q]", test.want), "CONFIG GET maxclients")
			s.Stop(syscall.SIGTERM)
		})
	}
}

// dirSizeBytes returns the total size of the files below dir.
func dirSizeBytes(t *testing.T, dir string) int64 {
	t.Helper()
	var sum int64
	err := filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			sum += info.Size()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sum
}
