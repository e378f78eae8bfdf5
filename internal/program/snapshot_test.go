package program

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// Without a log, save and shutdown-on-sigterm decide what a stop saves.
func TestSignalsSave(t *testing.T) {
	for _, c := range []struct {
		name  string
		args  []string
		there bool
	}{
		{"no rules", nil, false},
		{"rules", []string{"--save", "3600 1"}, true},
		{"rules, nosave", []string{"--save", "3600 1", "--shutdown-on-sigterm", "nosave"}, false},
		{"no rules, save", []string{"--shutdown-on-sigterm", "save force"}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			r := serve(t, nil, append(c.args, "--dir", dir)...)
			require.Equal(t, "+OK", r.dial().do("SET", "k", "v"))
			require.Zero(t, r.stop())

			back := serve(t, nil, "--dir", dir)
			want := "$-1"
			if c.there {
				want = "$1"
			}
			require.Equal(t, want, back.dial().do("GET", "k"))
		})
	}
}

// An operator who follows the warning "Nothing is saved" keeps the data.
func TestSaveThenRestartWithALog(t *testing.T) {
	dir := t.TempDir()
	r := serve(t, nil, "--dir", dir)
	r.await("Nothing is saved: all data, IDEM records included, is lost at shutdown. Run SAVE, then restart with appendonly yes\n")
	c := r.dial()
	require.Equal(t, "+OK", c.do("SET", "k", "v"))
	require.Equal(t, "+OK", c.do("SAVE"))
	require.Zero(t, r.stop())

	port := testserver.FreePort(t)
	back := begin(t, nil, "", "--dir", dir, "--port", port, "--appendonly", "yes")
	back.addr = "127.0.0.1:" + port
	back.await("Ready to accept connections")
	require.Equal(t, "$1", back.dial().do("GET", "k"))
	require.Zero(t, back.stop())
}

// A stop is refused when the last snapshot fails; a later signal tries again.
func TestSignalIsRefused(t *testing.T) {
	dir := t.TempDir()
	inTheWay := filepath.Join(dir, "snapshot")
	r := serve(t, nil, "--dir", dir)
	require.NoError(t, os.WriteFile(inTheWay, nil, 0o600))
	c := r.dial()
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "save", "3600 1"))
	require.Equal(t, "+OK", c.do("SET", "k", "v"))
	r.signals <- syscall.SIGTERM
	r.await("can't exit")
	require.Equal(t, "$1", c.do("GET", "k"))
	require.Equal(t, "v", c.line())
	require.Regexp(t, "^-MISCONF Redis is configured to save", c.do("SET", "k", "w"))
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "stop-writes-on-bgsave-error", "no"))
	require.Equal(t, "+OK", c.do("SET", "k", "w"))

	require.NoError(t, os.Remove(inTheWay))
	require.Zero(t, r.stop())
	require.NotContains(t, r.stdout.String(), "stopping at once")
	back := serve(t, nil, "--dir", dir).dial()
	require.Equal(t, "$1", back.do("GET", "k"))
	require.Equal(t, "w", back.line())
}

func TestShutdownWords(t *testing.T) {
	cfg := config.Default().With("shutdown-on-sigint", "save now").With("shutdown-on-sigterm", "nosave force")
	require.Equal(t, command.ShutdownMode{Save: true, Now: true}, shutdownMode(cfg, syscall.SIGINT))
	require.Equal(t, command.ShutdownMode{NoSave: true, Force: true}, shutdownMode(cfg, syscall.SIGTERM))
	require.Zero(t, shutdownMode(config.Default(), syscall.SIGTERM))
}

// A hanging disk ends the process at once, because the loop that commits hangs too.
func TestHangingDiskEndsTheProcess(t *testing.T) {
	out := newOutput()
	log := newLogger(out, "", loglevel.Notice)
	var code []int
	p := &process{stderr: out, exit: func(c int) { code = append(code, c) }}
	cfg := config.Default().With("sync-hang-fatal-ms", "5000").With("sync-hang-report-ms", "10")
	o := p.engineOptions(cfg, clock.New(clock.System(), nil), log)
	require.EqualValues(t, 5000, o.SyncFatal.Milliseconds())
	require.EqualValues(t, 10, o.SyncReport.Milliseconds())
	o.Fatal(errors.New("a sync of the log hangs"))
	require.Equal(t, []int{exitFailure}, code)
	require.Contains(t, out.String(), "Fatal: a sync of the log hangs")
}

// Important warnings are logged at every log level.
func TestWarningsOfTheStorePassEveryLevel(t *testing.T) {
	out := newOutput()
	p := &process{stderr: out}
	o := p.engineOptions(config.Default(), clock.New(clock.System(), nil), newLogger(out, "", loglevel.Warning))
	o.Logf("loaded")
	o.Warnf("a snapshot cannot be used")
	require.Contains(t, out.String(), " # a snapshot cannot be used\n")
	require.NotContains(t, out.String(), "loaded")
}

func TestCheckpointRules(t *testing.T) {
	cfg := config.Default().With("save", "60 5 9999999999 1").With("auto-aof-rewrite-min-size", "1mb")
	rules := checkpointRules(cfg)
	require.Len(t, rules.Save, 2)
	require.EqualValues(t, 60, rules.Save[0].Seconds)
	require.EqualValues(t, 5, rules.Save[0].Changes)
	require.Positive(t, rules.Save[1].Seconds*1000)
	require.EqualValues(t, 1<<20, rules.LogMinBytes)
	require.EqualValues(t, 100, rules.LogGrowthPercent)
}

// An operator uses the stock file of Redis, which has no save line and appendonly no, and insists on that.
// Completed operations stay completed after a restart.
func TestStockFileKeepsWhatWasCompleted(t *testing.T) {
	stock, err := os.ReadFile("../../internal/server/config/testdata/stock.conf")
	require.NoError(t, err)
	dir := t.TempDir()
	file := filepath.Join(dir, "redis.conf")
	require.NoError(t, os.WriteFile(file, stock, 0o600))
	for name, last := range map[string]func(r *running){
		"SIGTERM": func(r *running) { r.signals <- syscall.SIGTERM },
		// timeout(1) signals the process and then its group; other supervisors repeat the signal.
		"SIGTERM twice": func(r *running) { r.signals <- syscall.SIGTERM; r.signals <- syscall.SIGTERM },
		"SHUTDOWN":      func(r *running) { r.dial().send("SHUTDOWN") },
	} {
		t.Run(name, func(t *testing.T) {
			data := filepath.Join(dir, name)
			start := func() *running {
				port := testserver.FreePort(t)
				r := begin(t, nil, "", file, "--port", port, "--dir", data, "--pidfile", "", "--allow-write-loss", "yes")
				r.addr = "127.0.0.1:" + port
				r.await("Ready to accept connections")
				return r
			}
			r := start()
			c := r.dial()
			require.Equal(t, "save 3600 1 300 100 60 10000", c.do("CONFIG", "GET", "save"))
			require.Equal(t, "acquired", c.do("IDEM", "order:1", "BEGIN", "digest", "token", "600000"))
			require.Equal(t, ":1", c.do("IDEM", "order:1", "COMPLETE", "digest", "token", "paid"))
			last(r)
			require.Zero(t, <-r.exit)

			r = start()
			require.Equal(t, "completed paid", r.dial().do("IDEM", "order:1", "BEGIN", "digest", "other", "600000"))
			require.Zero(t, r.stop())
		})
	}
}

// A server that must write snapshots checks at its start whether it can, and not only when
// it stops.
func TestSnapshotsNeedTheDirectory(t *testing.T) {
	dir := t.TempDir()
	first := serve(t, nil, "--dir", dir, "--save", "3600 1")
	code, stdout, _ := run(t, nil, "--dir", dir, "--port", testserver.FreePort(t), "--appendonly", "no")
	require.Equal(t, 1, code)
	require.Contains(t, stdout, "directory is in use by another server")
	require.Zero(t, first.stop())
}

func TestWarningWhereNothingIsSaved(t *testing.T) {
	const lost = "Nothing is saved: all data, IDEM records included, is lost at shutdown."
	for _, c := range []struct {
		args []string
		want bool
	}{
		{[]string{"--save", ""}, true},
		{[]string{"--save", "", "--shutdown-on-sigterm", "save"}, false},
		{[]string{"--save", "60 1"}, false},
		{nil, false},
	} {
		code, stdout, _ := run(t, nil, append(c.args, "--appendonly", "no", "--check-config")...)
		require.Zero(t, code)
		require.Equal(t, c.want, strings.Contains(stdout, lost), "%v: %s", c.args, stdout)
	}
	require.Contains(t, serve(t, nil).stdout.String(), "# Warning: "+lost)
}
