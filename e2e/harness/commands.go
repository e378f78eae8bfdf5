package harness

import (
	"bufio"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// Listen runs redis-cli until the test ends. The returned function compares the next line that it
// prints.
func Listen(t *testing.T, args ...string) (next func(want string)) {
	t.Helper()
	cmd := exec.Command(testserver.Need(t, "redis-cli"), args...)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	lines := bufio.NewScanner(out)
	return func(want string) {
		t.Helper()
		if lines.Scan(); !regexp.MustCompile("^" + want + "$").MatchString(lines.Text()) {
			t.Errorf("redis-cli %v printed %q, want %q (%v)", args, lines.Text(), want, lines.Err())
		}
	}
}

// OutputOf runs a command that must succeed.
func OutputOf(t *testing.T, env []string, command ...string) string {
	t.Helper()
	var complaints strings.Builder
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Env, cmd.Stderr = CleanEnv(env...), &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &complaints)
	}
	return strings.TrimSpace(string(out))
}

// RunHapax runs the program hapax to its end.
func RunHapax(t *testing.T, env []string, args ...string) (code int, output string) {
	t.Helper()
	cmd := exec.Command(HapaxProgram(t), args...)
	cmd.Dir, cmd.Env = t.TempDir(), CleanEnv(env...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// MustRun runs a tool of hapax-server, and returns what it prints.
func MustRun(t *testing.T, args ...string) string {
	t.Helper()
	code, output := Hapax(t, nil, args...)
	if code != 0 {
		t.Fatalf("%q: exit code %d\n%s", args, code, output)
	}
	return output
}

// StartRestored serves a backup without a quarantine.
func StartRestored(t *testing.T, dest string, flags ...string) *Server {
	t.Helper()
	dir := t.TempDir()
	MustRun(t, append([]string{"restore", dest, "--dir", dir, "--resume"}, flags...)...)
	return Start(t, dir)
}
