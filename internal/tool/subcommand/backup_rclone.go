package subcommand

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

// rclone is a backup.Remote. Each command gets the names of its files, so none can touch any other.
type rclone struct {
	local, remote string
	env           []string
	ctx           context.Context // its end kills the commands
	timeout       time.Duration   // after which a mirror that does not answer counts as unreachable
}

// defaultMirrorTimeout replaces the limits of rclone, which waits 5 minutes for an answer, and tries 30 times.
const defaultMirrorTimeout = time.Minute

// mirrorOf returns nil without --mirror.
func (c *call) mirrorOf(ctx context.Context, o *backupOptions) backup.Remote {
	if o.mirror == "" {
		return nil
	}
	r := &rclone{local: o.dest, remote: o.mirror, env: c.p.Env, ctx: ctx, timeout: defaultMirrorTimeout}
	for _, variable := range c.p.Env {
		text, found := strings.CutPrefix(variable, "RCLONE_TIMEOUT=")
		if d, _ := time.ParseDuration(text); found && d > 0 {
			r.timeout = d
		}
	}
	return r
}

func (r *rclone) String() string { return r.remote }

// rcloneError is a failed command.
type rcloneError struct {
	command, reason string
	exitCode        int
}

const rcloneNoDirectory = 3 // exit code

var (
	rclonePrefix = regexp.MustCompile(`(?m)^(?:[\d/]+ [\d:.]+ |<\d>)(?:NOTICE: )?`) // under systemd, a priority replaces the time
	rcloneCount  = regexp.MustCompile(`failed to delete \d+ files`)
	rcloneFull   = regexp.MustCompile(`(?i)no space left|remaining disk space|insufficient.?(storage|space)|storage.?(full|quota|cap)|disk quota`)
)

func (e *rcloneError) Error() string { return fmt.Sprintf("rclone %s: %s", e.command, e.reason) }

// Is goes by the words, because rclone has no exit code for a full remote.
func (e *rcloneError) Is(target error) bool {
	return target == syscall.ENOSPC && rcloneFull.MatchString(e.reason)
}

// reasonIn returns the cause of a failure from the log of rclone, in one line. A message can have several lines, of which
// S3 puts the cause into the first. The last message may only count the failures, and then the first error tells more.
func reasonIn(log string) string {
	var first, last string
	for _, message := range rclonePrefix.Split(log, -1) {
		text, isError := strings.CutPrefix(strings.Join(strings.Fields(message), " "), "ERROR : ")
		if isError && first == "" {
			first = strings.TrimPrefix(text, ": ")
		}
		last = cmp.Or(text, last)
	}
	if first != "" && rcloneCount.MatchString(last) {
		return first
	}
	return last
}

var errSilent = errors.New("no answer")

// run runs a command that sees only these files.
func (r *rclone) run(names []string, command string, args ...string) ([]byte, error) {
	return r.transfer([]byte(strings.Join(names, "\n")), command, append([]string{"--files-from-raw", "-"}, args...)...)
}

// transfer runs a command that may take hours on a slow line, so it has no deadline. It is ended when the mirror no
// longer answers a listing.
func (r *rclone) transfer(input []byte, command string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithCancelCause(r.ctx)
	defer cancel(nil)
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(r.timeout):
			}
			if _, err := r.ask(ctx, "lsf", "--", r.remote); errors.Is(err, errSilent) {
				cancel(errors.Unwrap(err))
			}
		}
	}()
	return r.execute(ctx, input, command, args...)
}

// ask runs a command that must end within the timeout.
func (r *rclone) ask(ctx context.Context, command string, args ...string) ([]byte, error) {
	silent := fmt.Errorf("%w within %v. Check the network and the remote, or set RCLONE_TIMEOUT to wait longer", errSilent, r.timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, r.timeout, silent)
	defer cancel()
	return r.execute(ctx, nil, command, args...)
}

func (r *rclone) execute(ctx context.Context, input []byte, command string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "rclone", append([]string{command, "--ask-password=false", "--progress=false"}, args...)...)
	var log bytes.Buffer
	cmd.Env, cmd.Stdin, cmd.Stderr = r.env, bytes.NewReader(input), &log
	cmd.WaitDelay = catchUpTime // a child of a killed rclone, such as ssh, may keep its output open
	out, err := cmd.Output()
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("rclone %s: %w", command, context.Cause(ctx))
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return out, &rcloneError{command, cmp.Or(reasonIn(log.String()), exit.Error()), exit.ExitCode()}
	}
	if errors.Is(err, exec.ErrNotFound) {
		return nil, errors.New("--mirror needs the program rclone, which is not in the PATH. Install it")
	}
	return out, err
}

func (r *rclone) List() (map[string]int64, error) {
	out, err := r.ask(r.ctx, "lsjson", "--recursive", "--max-depth", "2", "--files-only", "--no-modtime", "--no-mimetype",
		"--include", "/"+datadir.GenerationsDir+"/*", "--include", "/"+datadir.BackupFilesDir+"/*", "--include", "/"+backup.TailDir+"/*", "--", r.remote)
	var failed *rcloneError
	if errors.As(err, &failed) && failed.exitCode == rcloneNoDirectory && !bytes.ContainsRune(out, '{') {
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
	_, err = r.run(names, "copy", "--", r.remote, dir)
	if err != nil && !errors.As(err, new(*rcloneError)) {
		return nil, err // rclone was killed, so it may have left half a file
	}
	texts := map[string][]byte{}
	for _, name := range names {
		text, failed := os.ReadFile(filepath.Join(dir, name))
		if failed != nil {
			err = cmp.Or(err, fmt.Errorf("rclone has listed %s, but has not fetched it: %w", name, failed))
			continue
		}
		texts[name] = text
	}
	return texts, err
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
	return r.keepingOwners(names, func() ([]byte, error) { return r.run(names, "copy", existing, "--", r.local, r.remote) })
}

// Put gives up soon, because the next attempt takes the newer records along. It comes after a generation, so the bucket
// exists. Unless rcat is told so, it tries to create the bucket, which the key may not be allowed to do.
func (r *rclone) Put(name string, content []byte) error {
	target := strings.TrimSuffix(r.remote, "/") + "/" + name
	if strings.HasSuffix(r.remote, ":") && !filepath.IsAbs(r.remote) {
		target = r.remote + name // with a slash, the path would begin at the root of the remote
	}
	return r.keepingOwners([]string{name}, func() ([]byte, error) {
		return r.transfer(content, "rcat", "--size", strconv.Itoa(len(content)), "--timeout", r.timeout.String(), "--low-level-retries", "2",
			"--s3-no-check-bucket", "--", target)
	})
}

// keepingOwners runs a command that writes files of one directory. A run by root leaves a local mirror to its owner.
func (r *rclone) keepingOwners(names []string, write func() ([]byte, error)) error {
	if filepath.IsAbs(r.remote) {
		if err := vfs.KeepingOwners().MkdirAll(filepath.Join(r.remote, filepath.Dir(names[0]))); err != nil {
			return err
		}
		defer func() {
			for _, name := range names {
				vfs.InheritOwner(filepath.Join(r.remote, name))
			}
		}()
	}
	_, err := write()
	return err
}

// Remove tries one file first. A bucket that forbids deleting collects ever more files, and is not asked for each.
func (r *rclone) Remove(names []string) error {
	for _, some := range [][]string{names[:min(1, len(names))], names[min(1, len(names)):]} {
		if len(some) == 0 {
			break // without names, the command would remove everything
		}
		if _, err := r.run(some, "delete", "--retries", "1", "--", r.remote); err != nil {
			return err
		}
	}
	return nil
}
