package clients

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// redis-cli prints each command with its time, its database and its client, but no password.
func TestRedisCLIMonitor(t *testing.T) {
	s := harness.Start(t, t.TempDir())
	next := harness.Listen(t, "-p", s.Port, "MONITOR")
	next("OK")
	client := harness.Dial(t, s)
	for _, command := range []struct {
		args []string
		want string
	}{
		{[]string{"SET", "greeting", "two\r\nlines \x00\xff"}, `0 ADDR] "SET" "greeting" "two\r\nlines \x00\xff"`},
		{[]string{"SELECT", "1"}, `1 ADDR] "SELECT" "1"`},
		{[]string{"AUTH", "user", "secret"}, `1 ADDR] "AUTH" "(redacted)" "(redacted)"`},
		{[]string{"get", "greeting"}, `1 ADDR] "get" "greeting"`},
	} {
		client.Do(command.args...)
		text := strings.Replace(command.want, "ADDR", client.LocalAddr().String(), 1)
		next(`[0-9]+\.[0-9]{6} \[` + regexp.QuoteMeta(text))
	}
}

// TestGlideMonitor reads the output of MONITOR with valkey-glide.
func TestGlideMonitor(t *testing.T) { runNode(t, "glide.js", "monitor") }
