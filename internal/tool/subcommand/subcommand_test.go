package subcommand

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
)

func TestASignalEndsATool(t *testing.T) {
	stuck := &command{name: "wait", setup: func(*call) func() error {
		return func() error { <-t.Context().Done(); return nil }
	}}
	signals := make(chan os.Signal, 1)
	signals <- os.Interrupt
	p := &Process{Args: []string{stuck.name, "x"}, Dir: t.TempDir(), Stderr: io.Discard, Signals: signals}
	require.Equal(t, exitInterrupted, p.runUntilSignal(stuck))
}

func TestProgressIsPrintedEachSecond(t *testing.T) {
	stderr, clocks := new(strings.Builder), clock.NewManual(0)
	report := (&Process{Stderr: stderr, Clocks: clocks}).progress()
	for doneMB := range int64(5) {
		report("wal", doneMB<<20, 5<<20)
		clocks.AdvanceMilli(600)
	}
	require.Equal(t, "wal: 40% of 5 MB\nwal: 80% of 5 MB\n", stderr.String())
}

func TestExportedFileAppearsWhole(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "dump.rdb")
	full := errors.New("the disk is full")
	require.ErrorIs(t, writeComplete(file, false, func(w io.Writer) error {
		_, _ = io.WriteString(w, "half")
		require.NoFileExists(t, file)
		return full
	}), full)
	left, _ := os.ReadDir(dir)
	require.Empty(t, left)
	require.ErrorContains(t, writeComplete(file, false, func(io.Writer) error { return os.WriteFile(file, []byte("mine"), 0o600) }), "exists")
	text, _ := os.ReadFile(file)
	require.Equal(t, "mine", string(text))
	left, _ = os.ReadDir(dir)
	require.Len(t, left, 1)
}

func TestFullRemoteIsRecognized(t *testing.T) {
	for reason, full := range map[string]bool{
		"Failed to copy: write /mirror/files/x: no space left on device":     true,
		"Failed to copy: preallocate: file too big for remaining disk space": true,
		"Failed to copy: 507 Insufficient Storage":                           true,
		"Failed to copy: connect: connection refused":                        false,
	} {
		require.Equal(t, full, vfs.IsNoSpace(&rcloneError{"copy", reason, 1}), reason)
	}
}

func TestSecretsOfRemotesAreHidden(t *testing.T) {
	t.Parallel()
	env := []string{"RCLONE_CONFIG_OFFSITE_SECRET_ACCESS_KEY=hush-in-a-variable", "RCLONE_CONFIG_SAFE_REMOTE=:b2,key=hush-wrapped:x", "RCLONE_SFTP_KEY_FILE=/etc/hapax/key"}
	for remote, want := range map[string]string{
		"offsite:hapax":    "offsite:hapax",
		"/etc/hapax/key":   "/etc/hapax/key",
		"me@host:/backups": "me@host:/backups",
		":s3,provider=AWS,secret_access_key=hush//a+b:bucket": ":s3,provider=AWS,secret_access_key=***:bucket",
		`offsite,token="{""a"":""hush,:""}",pass='hush''s':x`: "offsite,token=***,pass=***:x",
		":crypt,remote=':b2,key=hush:x',password=hush2:":      ":crypt,remote=***,password=***:",
		":s3,endpoint=http://host:9000,key=hush:x":            ":s3,endpoint=http://host:9000,key=***:x",
		":webdav,url='https://me:hush@host/a?sig=hush':x":     ":webdav,url='https://***@host/a?***':x",
		"s3://id:hush/a@bucket/x":                             "s3://***@bucket/x",
	} {
		var text strings.Builder
		fmt.Fprintf(withoutSecrets(&text, []string{remote}, env), "%s\n%[1]q %s hush-in-a-variable hush-wrapped", remote, filepath.Clean(remote))
		require.Equal(t, want, strings.Split(text.String(), "\n")[0])
		require.NotContains(t, text.String(), "hush")
	}
}
