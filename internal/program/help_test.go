package program

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A file named like a tool is still a configuration file, by its path.
func TestAConfigurationFileNamedLikeATool(t *testing.T) {
	file := filepath.Join(t.TempDir(), "check")
	require.NoError(t, os.WriteFile(file, []byte("prot 1\n"), 0o600))
	code, _, stderr := run(t, nil, file)
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "unknown directive 'prot'")
}

// A misspelled tool name, or a question such as help, is not taken for a configuration
// file.
func TestWordsThatAreNoTools(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"chek", "data"}, "there is no tool and no configuration file 'chek'. Did you mean 'check'?\n"},
		{[]string{"Check", "data"}, "Did you mean 'check'?"},
		{[]string{"restor", "x"}, "Did you mean 'restore'?"},
		{[]string{"verify"}, "there is no tool and no configuration file 'verify'.\nThe tools are check, dump, stat, repair, backup, restore, export."},
	} {
		code, stdout, stderr := run(t, nil, c.args...)
		require.Equal(t, exitUsage, code)
		require.Empty(t, stdout)
		require.Contains(t, stderr, c.want)
	}
	_, want, _ := run(t, nil, "check", "--help")
	for _, args := range [][]string{{"help", "check"}, {"--help", "check"}, {"hapax-server", "check", "--help"}} {
		code, got, _ := run(t, nil, args...)
		require.Zero(t, code, args)
		require.Equal(t, want, got)
	}
	for _, args := range [][]string{{"help"}, {"--help"}, {"redis.conf", "--help"}, {"--port", "7000", "--help"}} {
		code, got, _ := run(t, nil, args...)
		require.Zero(t, code, args)
		require.Contains(t, got, "--check-config")
		require.Contains(t, got, "hapax-server check|dump|stat|repair|backup|restore|export --help")
	}
}

func TestTheFirstScreenOfTheHelpHasBackupAndRestore(t *testing.T) {
	const screenLines, screenColumns = 24, 100
	lines := strings.Split(succeeds(t, "--help"), "\n")[:screenLines]
	for _, want := range []string{"--dir /data", "backup DIR BACKUP", "restore BACKUP --dir NEW"} {
		require.Contains(t, strings.Join(lines, "\n"), want)
	}
	for _, line := range lines {
		require.LessOrEqual(t, len(line), screenColumns, line)
	}
}
