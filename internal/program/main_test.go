package program

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/datadir/hostpath"
	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestVersionAndHelp(t *testing.T) {
	for _, flag := range []string{"-v", "--version"} {
		code, stdout, _ := run(t, nil, flag)
		require.Zero(t, code)
		require.Regexp(t, `^Hapax server v=\S+ go=go\S+ \w+/\w+\n$`, stdout)
	}
	for _, flag := range []string{"-h", "--help"} {
		code, stdout, _ := run(t, nil, flag)
		require.Zero(t, code)
		require.Contains(t, stdout, "--check-config")
		require.Regexp(t, `\n  appendfsync +always\n`, stdout)
	}
}

func TestHelpExplainsEachDirective(t *testing.T) {
	help := succeeds(t, "--help")
	for _, section := range config.Describe() {
		for _, row := range section.Rows {
			if !section.Idle {
				require.Regexp(t, `\n  `+row.Name+` .*\n      \S`, help)
			}
		}
	}
	unwrapped := strings.Join(strings.Fields(help), " ")
	require.Contains(t, unwrapped, "Log messages of this level and above. Values: debug, verbose")
	require.Contains(t, unwrapped, "renew their leases (docs/commands/idempotency.md).")
	require.NotContains(t, help, "](")
}

func TestCheckConfigRefusesWhatAStartRefuses(t *testing.T) {
	for args, want := range map[string]string{
		"--cluster-nodes 127.0.0.1:6379 --appendfsync everysec": "cluster-nodes needs appendonly yes and appendfsync always",
		"--cluster-nodes a:6379,b:6379,c:6379 --bind *":         "set cluster-secret",
		"--audit-file audit.log --appendonly no":                "audit-file needs appendonly yes",
		"--audit-file MANIFEST":                                 "this name is reserved for the store",
	} {
		code, _, stderr := run(t, nil, append(strings.Fields(args), "--check-config")...)
		require.Equal(t, 1, code, args)
		require.Contains(t, stderr, want)
	}
}

// --check-config reads everything that a start would read, and prints all errors.
func TestCheckConfig(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.conf")
	require.NoError(t, os.WriteFile(file, []byte("prot 1\nrdbcompression no\nhz x\n"), 0o600))
	code, stdout, stderr := run(t, []string{"HAPAX_TIMEOUT=x"}, file, "--check-config", "--apendonly", "no")
	require.Equal(t, 1, code)
	require.Empty(t, stdout)
	require.Contains(t, stderr, file+":1: unknown directive 'prot', did you mean 'port'?\n")
	require.Contains(t, stderr, file+":3: hz: argument couldn't be parsed into an integer\n")
	require.Contains(t, stderr, "HAPAX_TIMEOUT: timeout: argument couldn't be parsed into an integer\n")
	require.Contains(t, stderr, "--apendonly: unknown directive 'apendonly', did you mean 'appendonly'?\n")

	require.NoError(t, os.WriteFile(file, []byte("rdbcompression no\n"), 0o600))
	code, stdout, stderr = run(t, nil, "--check-config", file)
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "warning: these directives have no effect in Hapax: rdbcompression ("+file+":1)\n")
	require.Contains(t, stdout, "the configuration is valid\n")

	require.NoError(t, os.WriteFile(file, []byte("rename-command VADD \"\"\nrename-command NOSUCH x\nrdbcompression no\nrename-command get set\nhz x\n"), 0o600))
	code, _, stderr = run(t, nil, "--check-config", file)
	require.Equal(t, 1, code)
	require.Contains(t, stderr, file+":2: rename-command: no such command: NOSUCH\n"+
		file+":4: rename-command: target command name already exists: set\n"+
		file+":5: hz: argument couldn't be parsed into an integer\n"+
		"warning: Hapax does not have these, so their lines change nothing: command VADD ("+file+":1)\n"+
		"warning: these directives have no effect in Hapax: rdbcompression ("+file+":3)\n")
}

// The log of a start says where the values came from.
func TestSourcesAreLogged(t *testing.T) {
	r := serve(t, []string{"HAPAX_TIMEOUT=500"})
	require.Contains(t, r.stdout.String(), "Configuration: 3 flags, 1 environment variable\n")

	file := filepath.Join(t.TempDir(), "a.conf")
	require.NoError(t, os.WriteFile(file, []byte("timeout 500\n"), 0o600))
	r = serve(t, nil, file, "--save", "")
	require.Contains(t, r.stdout.String(), "Configuration: file "+file+", 3 flags\n")
	require.NotContains(t, r.stdout.String(), "no effect")

	require.Equal(t, "all defaults, hapax-server --help lists them", sources(config.Default()))
	require.Equal(t, "standard input", sources(&config.Config{Stdin: true}))
}

func TestConfigErrorsEndTheStart(t *testing.T) {
	code, stdout, stderr := run(t, nil, "--prot", "1")
	require.Equal(t, 1, code)
	require.Empty(t, stdout)
	require.Contains(t, stderr, "--prot: unknown directive 'prot', did you mean 'port'?\n")

	code, _, stderr = run(t, nil, "/nowhere/a.conf")
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "/nowhere/a.conf: can't read the configuration file: no such file or directory\n")

	code, _, stderr = run(t, nil, "--logfile", "/nowhere/log", "--port", testserver.FreePort(t), "--appendonly", "no")
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "logfile: open /nowhere/log: no such file or directory\n")
}

func TestAuditFileInPlaceOfTheStores(t *testing.T) {
	p := &process{dir: "/"}
	cfg := config.Default().With("dir", "/data")
	for _, name := range []string{"/data/AUDIT", "/data/BACKUP", "data/BACKUP-HISTORY.tmp", "data/MANIFEST.tmp", "/data/hapax.lock", "data/wal/audit.jsonl", "data/results", "/data/../data/snapshot/x"} {
		_, err := p.auditor(cfg.With("audit-file", name), nil, nil)
		require.ErrorContains(t, err, "this name is reserved for the store", name)
	}
	for _, name := range []string{"/data/AUDIT.jsonl", "/AUDIT", "/data2/wal"} {
		require.False(t, hostpath.BelongsToStore("/data", name), name)
	}
}

// A container's command may begin with the program's name.
func TestProgramNameBeforeTheArguments(t *testing.T) {
	for _, name := range []string{"hapax-server", "redis-server", "valkey-server", "/usr/local/bin/redis-server"} {
		code, _, stderr := run(t, nil, name, "--version")
		require.Zero(t, code, stderr)
	}
}

func TestClientsAndScriptsSeeOneVersionOfRedis(t *testing.T) {
	const returnsBoth = "return redis.REDIS_VERSION .. string.format(' %x', redis.REDIS_VERSION_NUM)"
	for _, c := range []struct {
		args         []string
		text, number string
	}{{nil, "7.4.0", "70400"}, {[]string{"--redis-version", "7.2.4"}, "7.2.4", "70204"}, {[]string{"--redis-version", "8.4"}, "8.4.0", "80400"}} {
		ctx, rdb := t.Context(), redis.NewClient(&redis.Options{Addr: serve(t, nil, c.args...).addr, ReadTimeout: time.Minute})
		require.Contains(t, rdb.Info(ctx, "server").Val(), "redis_version:"+c.text+"\r\n")
		require.Contains(t, fmt.Sprint(rdb.Do(ctx, "HELLO").Val()), "version:"+c.text)
		require.Equal(t, c.text+" "+c.number, rdb.Eval(ctx, returnsBoth, nil).Val())
		require.NoError(t, rdb.FunctionLoad(ctx, "#!lua name=l\nredis.register_function('f', function() "+returnsBoth+" end)").Err())
		require.Equal(t, c.text+" "+c.number, rdb.FCall(ctx, "f", nil).Val())
		require.ErrorContains(t, rdb.ConfigSet(ctx, "redis-version", "8.0").Err(), "immutable")
		require.NoError(t, rdb.Close())
	}
	code, _, stderr := run(t, nil, "--redis-version", "8", "--check-config")
	require.NotZero(t, code)
	require.Contains(t, stderr, "such as 7.2.4 or 8.4")
}

func TestConfigurationFromStandardInput(t *testing.T) {
	r := begin(t, nil, "prot 1\n", "-", "--check-config")
	require.Equal(t, 1, <-r.exit)
	require.Contains(t, r.stderr.String(), "standard input:1: unknown directive 'prot'")
}

func TestOrderlyStop(t *testing.T) {
	pidFile := filepath.Join(t.TempDir(), "pid")
	r := serve(t, nil, "--pidfile", pidFile)
	require.Equal(t, "+PONG", r.dial().do("PING"))
	pid, err := os.ReadFile(pidFile)
	require.NoError(t, err)
	require.Regexp(t, `^\d+\n$`, string(pid))

	r.signals <- syscall.SIGHUP
	r.await("Received SIGHUP")
	require.Equal(t, "+PONG", r.dial().do("PING"))
	require.Zero(t, r.stop())
	require.NoFileExists(t, pidFile)
	for line := range strings.Lines(r.stdout.String()) {
		require.Regexp(t, `^\d+:M \d\d \w{3} \d{4} \d\d:\d\d:\d\d\.\d{3} [.\-*#] .+\n$`, line)
	}
}

func TestShutdownCommand(t *testing.T) {
	r := serve(t, nil)
	r.dial().send("SHUTDOWN")
	code := <-r.exit
	r.exit <- code
	require.Zero(t, code)
}

// A stop waits for replies that a client does not read. Further SIGTERMs change nothing.
// SIGINT ends the process at once.
func TestSecondSignalLeavesAtOnce(t *testing.T) {
	r := serve(t, nil, "--shutdown-timeout", "3600")
	c := r.dial()
	value := strings.Repeat("x", 16<<20)
	require.Equal(t, "+OK", c.do("SET", "k", value))
	c.send("GET", "k")
	require.Equal(t, "$16777216", c.line(), "the reply has begun")
	r.signals <- syscall.SIGTERM
	r.signals <- syscall.SIGTERM
	r.await("Received SIGTERM again: still shutting down")
	r.signals <- syscall.SIGINT
	code := <-r.exit
	r.exit <- code
	require.Equal(t, exitInterrupted, code)
	require.Contains(t, r.stdout.String(), "Received SIGINT again")
}

func TestPortInUse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	_, port, err := net.SplitHostPort(l.Addr().String())
	require.NoError(t, err)
	logFile := filepath.Join(t.TempDir(), "log")
	code, stdout, stderr := run(t, nil, "--port", port, "--bind", "127.0.0.1", "--appendonly", "no", "--logfile", logFile)
	require.Equal(t, 1, code)
	require.Empty(t, stdout)
	require.Contains(t, stderr, "address already in use")
	log, err := os.ReadFile(logFile)
	require.NoError(t, err)
	require.Contains(t, string(log), "Fatal: could not listen on 127.0.0.1 port "+port)
}

// A second server on the same directory refuses to start. When the first has ended, the
// data is still there.
func TestDirectoryInUse(t *testing.T) {
	dir, port, pidFile := t.TempDir(), testserver.FreePort(t), filepath.Join(t.TempDir(), "pid")
	first := begin(t, nil, "", "--dir", dir, "--port", port, "--pidfile", pidFile)
	first.addr = net.JoinHostPort("127.0.0.1", port)
	first.await("Ready to accept connections")
	require.Equal(t, "+OK", first.dial().do("SET", "k", "v"))

	code, stdout, _ := run(t, nil, "--dir", dir, "--port", testserver.FreePort(t), "--pidfile", pidFile)
	require.Equal(t, 1, code)
	require.Contains(t, stdout, "Fatal: data directory "+dir+": directory is in use by another server; stop it, or give this one another --dir")
	code, stdout, _ = run(t, nil, "--dir", t.TempDir(), "--port", port, "--pidfile", pidFile)
	require.Equal(t, 1, code)
	require.Contains(t, stdout, "address already in use")
	require.FileExists(t, pidFile, "it is the first server's")

	require.Zero(t, first.stop())
	second := begin(t, nil, "", "--dir", dir, "--port", port)
	second.addr = first.addr
	second.await("Ready to accept connections")
	c := second.dial()
	require.Equal(t, "$1", c.do("GET", "k"))
	require.Zero(t, second.stop())
}

// If the directory cannot be used or the log is damaged, the message says where, and the
// exit code is 1.
func TestFatal(t *testing.T) {
	notADir := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(notADir, nil, 0o600))
	code, stdout, _ := run(t, nil, "--dir", notADir, "--port", testserver.FreePort(t))
	require.Equal(t, 1, code)
	require.Contains(t, stdout, "Fatal: data directory "+notADir)

	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "wal"), 0o700))
	r := begin(t, nil, "", "--dir", dir, "--port", testserver.FreePort(t))
	r.await("Ready to accept connections")
	require.Zero(t, r.stop())
	segments, err := filepath.Glob(filepath.Join(dir, "wal", "*"))
	require.NoError(t, err)
	require.NotEmpty(t, segments)
	require.NoError(t, os.WriteFile(segments[0], []byte(strings.Repeat("no log ", 100)), 0o600))
	code, stdout, _ = run(t, nil, "--dir", dir, "--port", testserver.FreePort(t))
	require.Equal(t, 1, code, stdout)
	require.Contains(t, stdout, segments[0])
}
