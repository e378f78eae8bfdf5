package program

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/server/health"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func mountedFile(t *testing.T, name, content string) string {
	name = filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(name, []byte(content), 0o700))
	return name
}

func TestSecretsComeFromFiles(t *testing.T) {
	t.Parallel()
	for _, secret := range []string{`two "words" `, `""`} {
		file := mountedFile(t, "secret", secret+"\r\n")
		for directive, variable := range map[string]string{
			"requirepass": "REQUIREPASS", "cluster-secret": "CLUSTER_SECRET", "cluster-second-secret": "CLUSTER_SECOND_SECRET",
			"tls-key-file-pass": "TLS_KEY_FILE_PASS", "tls-client-key-file-pass": "TLS_CLIENT_KEY_FILE_PASS",
		} {
			env := []string{"HAPAX_" + variable + "_FILE=" + file, "REDISCLI_AUTH_FILE=" + file}
			cfg, _, err := (&process{env: env, dir: t.TempDir()}).load()
			require.NoError(t, err)
			require.Equal(t, secret, cfg.Text(directive))
			require.Empty(t, cfg.Warnings)
		}
		server := serve(t, []string{"HAPAX_REQUIREPASS_FILE=" + file})
		_, stdout, stderr := run(t, []string{"REDISCLI_AUTH_FILE=" + file}, "cli", "-p", server.port(), "ping")
		require.Equal(t, "PONG\n", stdout+stderr)
	}
}

func TestNoPasswordIsLostSilently(t *testing.T) {
	t.Parallel()
	inFile := func(content string) string { return "HAPAX_REQUIREPASS_FILE=" + mountedFile(t, "secret", content) }
	for env, want := range map[string]string{
		inFile("\n"):                    "FATAL.*HAPAX_REQUIREPASS_FILE: the file is empty",
		inFile("hidden\nhidden"):        "FATAL.*not one line",
		"HAPAX_REQUIREPASS_FILE=hidden": "FATAL.*no such file",
		"REDIS_PASSWORD=hidden":         "^warning.*Set HAPAX_REQUIREPASS instead",
		"REDIS_PASSWORD_FILE=hidden":    "^warning.*Set HAPAX_REQUIREPASS_FILE instead",

		inFile("hidden") + ",HAPAX_REQUIREPASS=other":  "^warning: HAPAX_REQUIREPASS_FILE is ignored",
		inFile("hidden") + ",HAPAX_REQUIREPASS=hidden": "^the configuration is valid",
		inFile("hidden") + ",REDIS_PASSWORD=hidden":    "^the configuration is valid",
		"HAPAX_USER=default off,REDIS_PASSWORD=hidden": "^the configuration is valid",
	} {
		_, stdout, stderr := run(t, strings.Split(env, ","), "--check-config")
		require.Regexp(t, "(?s)"+want, stdout+stderr)
		require.NotContains(t, stdout+stderr, "hidden")
	}
}

func TestHealthCheckWithACLs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ rules, requirepass, want string }{
		{"off", "", "deny PING"}, {"off", "unused", "deny PING"}, {"on >other +@all", "unused", "deny PING"}, {"on nopass -@all", "", "deny PING"},
		{"on nopass +ping", "unused", "PONG"}, {"on >health +ping", "health", "PONG"},
	} {
		env := []string{"HAPAX_ACLFILE=" + mountedFile(t, "users.acl", "user default "+c.rules), "HAPAX_REQUIREPASS=" + c.requirepass}
		code, stdout, stderr := run(t, env, "--healthcheck", "--port", serve(t, env).port())
		require.Zero(t, code, stderr)
		require.Contains(t, stdout, c.want)
		for _, port := range []string{testserver.FreePort(t), answerOnce(t, "-LOADING\r\n")} {
			code, _, _ = run(t, env, "--healthcheck", "--port", port)
			require.Equal(t, exitFailure, code)
		}
	}
}

// It is not parallel, because a file cannot run while a forked process still has it open for writing.
func TestHealthCheckFindsWhatTheContainerRuns(t *testing.T) {
	runAsHapax(t, true)
	hapax := mountedFile(t, "hapax", "#!/bin/sh\necho \"$@\"\nexit $3\n")
	for _, c := range []struct {
		argv, want string
		code       int
	}{
		{hapax + " gateway 0", "gateway --healthcheck 0", exitOK},
		{"/sbin/docker-init -- " + hapax + " gateway 2", "gateway --healthcheck 2", exitFailure},
		{"/hapax-server backup /data /backup --follow", "runs a tool", exitOK},
		{"hapax server backup /data /backup --follow", "runs a tool", exitOK},
		{"hapax console", "runs a tool", exitOK},
		{"hapax server", "refused", exitFailure},
		{"/hapax-server --dir /data/hapax --maxmemory 1gb", "refused", exitFailure},
		{"", "refused", exitFailure},
	} {
		out := newOutput()
		p := &process{env: []string{"HAPAX_PORT=" + testserver.FreePort(t)}, dir: t.TempDir(), stdout: out, stderr: out}
		require.Equal(t, c.code, p.checkContainer(strings.Fields(c.argv), health.TLS{}), c.argv)
		require.Contains(t, out.String(), c.want, c.argv)
	}
}

func TestTheFinalSnapshotSaysHowToSkipIt(t *testing.T) {
	t.Parallel()
	logOfStop := func(args ...string) string {
		r := begin(t, nil, "", append(args, "--port", testserver.FreePort(t), "--save", "60 1", "--wal-segment-size", "1mb")...)
		r.await("Ready to accept connections")
		require.Zero(t, r.stop())
		return r.stdout.String()
	}
	require.Regexp(t, "final snapshot.*shutdown-on-sigterm nosave", logOfStop())
	require.NotContains(t, logOfStop("--shutdown-on-sigterm", "nosave"), "final snapshot")
	require.NotContains(t, logOfStop("--appendonly", "no"), "nosave", "without the log, that advice would lose writes")
}

func TestComposeDownStopsEveryService(t *testing.T) {
	var compose struct {
		Services map[string]struct{ Profiles []string }
	}
	readYAML(t, "compose.yaml", &compose)
	require.Contains(t, compose.Services, "node1")
	for name, service := range compose.Services {
		require.Empty(t, service.Profiles, name)
	}
}

// An empty secret must not open the server to the network. A command without a password turns protected mode off
// itself, and then publishes on loopback.
func TestTheImageKeepsProtectedMode(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile("../../" + name)
		require.NoError(t, err)
		return string(text)
	}
	require.NotRegexp(t, `(?m)^[^#\n]*HAPAX_PROTECTED_MODE`, read("Dockerfile"))
	for _, page := range []string{"README.md", "docs/operating/install.md"} {
		require.Regexp(t, `(?m)^docker run .* -p 127\.0\.0\.1:6379:6379 -e HAPAX_PROTECTED_MODE=no `, read(page))
	}
}
