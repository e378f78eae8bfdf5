package program

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
)

// rclone is a backup.Remote. Each command gets the names of its files, so none can touch any other.
type rclone struct {
	local, remote string
	env           []string
}

func (r *rclone) String() string { return r.remote }

// rcloneError is a failed command.
type rcloneError struct {
	command, reason string
	exitCode        int
}

const rcloneNoDirectory = 3 // exit code

var (
	rclonePrefix = regexp.MustCompile(`^[\d/]+ [\d:.]+ (NOTICE: )?`)
	rcloneFull   = regexp.MustCompile(`(?i)no space left|remaining disk space|insufficient.?(storage|space)|storage.?(full|quota|cap)|disk quota`)
)

func (e *rcloneError) Error() string { return fmt.Sprintf("rclone %s: %s", e.command, e.reason) }

// Is goes by the words, because rclone has no exit code for a full remote.
func (e *rcloneError) Is(target error) bool {
	return target == syscall.ENOSPC && rcloneFull.MatchString(e.reason)
}

// run runs rclone. If names is not nil, the command sees only these files.
func (r *rclone) run(names []string, command string, args ...string) ([]byte, error) {
	if names != nil {
		args = append([]string{"--files-from-raw", "-"}, args...)
	}
	cmd := exec.Command("rclone", append([]string{command, "--ask-password=false", "--progress=false"}, args...)...)
	var log bytes.Buffer
	cmd.Env, cmd.Stdin, cmd.Stderr = r.env, strings.NewReader(strings.Join(names, "\n")), &log
	out, err := cmd.Output()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		lines := strings.Split(strings.TrimSpace(exit.Error()+"\n"+log.String()), "\n")
		return out, &rcloneError{command, rclonePrefix.ReplaceAllString(lines[len(lines)-1], ""), exit.ExitCode()}
	}
	if errors.Is(err, exec.ErrNotFound) {
		return nil, errors.New("--mirror needs the program rclone, which is not in the PATH. Install it")
	}
	return out, err
}

func (r *rclone) List() (map[string]int64, error) {
	out, err := r.run(nil, "lsjson", "--recursive", "--max-depth", "2", "--files-only", "--no-modtime", "--no-mimetype",
		"--include", "/"+datadir.GenerationsDir+"/*", "--include", "/"+datadir.BackupFilesDir+"/*", "--", r.remote)
	if failed := (*rcloneError)(nil); errors.As(err, &failed) && failed.exitCode == rcloneNoDirectory && !bytes.ContainsRune(out, '{') {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var files []struct {
		Path string
		Size int64
	}
	if err := json.Unmarshal(out, &files); err != nil {
		return nil, fmt.Errorf("rclone lsjson has printed no list of files: %w", err)
	}
	sizeBytes := map[string]int64{}
	for _, f := range files {
		sizeBytes[f.Path] = f.Size
	}
	return sizeBytes, nil
}

func (r *rclone) Read(names []string) (map[string][]byte, error) {
	if len(names) == 0 {
		return nil, nil
	}
	dir, err := os.MkdirTemp("", "hapax-mirror-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir) // it has only copies
	if _, err := r.run(names, "copy", "--", r.remote, dir); err != nil {
		return nil, err
	}
	texts := map[string][]byte{}
	for _, name := range names {
		if texts[name], err = os.ReadFile(filepath.Join(dir, name)); err != nil {
			return nil, fmt.Errorf("rclone has listed %s, but has not fetched it: %w", name, err)
		}
	}
	return texts, nil
}

// Differing compares hashes if the remote has any, and otherwise sizes.
func (r *rclone) Differing(names []string) (differing []string, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	out, err := r.run(names, "check", "--one-way", "--retries", "1", "--combined", "-", "--", r.local, r.remote)
	for line := range strings.Lines(string(out)) {
		if sign, name, _ := strings.Cut(strings.TrimSpace(line), " "); sign == "*" || sign == "+" || sign == "!" {
			differing = append(differing, name)
		}
	}
	if len(differing) > 0 {
		return differing, nil // the exit code says the same
	}
	return nil, err
}

func (r *rclone) Send(names []string, replace bool) error {
	if len(names) == 0 {
		return nil
	}
	existing := "--ignore-existing"
	if replace {
		existing = "--ignore-times"
	}
	if filepath.IsAbs(r.remote) { // root's run must leave a local mirror to its owner too
		if err := vfs.KeepingOwners().MkdirAll(filepath.Join(r.remote, filepath.Dir(names[0]))); err != nil {
			return err
		}
		defer func() {
			for _, name := range names {
				vfs.InheritOwner(filepath.Join(r.remote, name))
			}
		}()
	}
	_, err := r.run(names, "copy", existing, "--", r.local, r.remote)
	return err
}

func (r *rclone) Remove(names []string) error {
	if len(names) == 0 {
		return nil // without names, the command would remove everything
	}
	_, err := r.run(names, "delete", "--", r.remote)
	return err
}
