package program

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/command/all"
	"github.com/hapaxkv/hapax/internal/datadir/hostpath"
	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/server/tlsfiles"
)

// load reads the configuration. It makes paths absolute if they are used later, so that
// messages and CONFIG GET show them in full.
func (p *process) load() (*config.Config, *command.Renames, error) {
	renames := command.NewRenames(all.Commands)
	cfg, err := config.Load(config.Input{
		Args:    p.args,
		Environ: p.env,
		Stdin:   p.stdin,
		Dir:     p.dir,
		Read:    os.ReadFile,
		Glob:    filepath.Glob,
		Missing: command.Missing,
		Rename:  renames.Rename,
	})
	if err != nil {
		return nil, nil, configError{err, cfg.Warnings}
	}
	cfg = cfg.With("dir", p.path(cfg.Text("dir")))
	return cfg, renames, p.refuseReservedFiles(cfg)
}

// path makes a configured path absolute, relative to the working directory.
func (p *process) path(path string) string { return hostpath.Abs(p.dir, path) }

// optionalPath makes a configured path absolute, unless it is empty.
func (p *process) optionalPath(path string) string {
	if path == "" {
		return ""
	}
	return p.path(path)
}

// checkConfig reads everything that a start would read, and prints all errors.
func (p *process) checkConfig() int {
	cfg, _, err := p.load()
	if err != nil {
		printProblems(p.stderr, err)
		return exitFailure
	}
	log := newLogger(p.stdout, "", loglevel.Warning)
	certificates := tlsfiles.NewSource(p.optionalPath, log.printf)
	if err := certificates.Use(cfg); err != nil {
		printProblems(p.stderr, err)
		return exitFailure
	}
	users, usersErr := p.newUserSource(cfg)
	_, auditErr := p.auditor(cfg, vfs.OS(), log)
	if err := errors.Join(usersErr, auditErr, checkNode(cfg, certificates), certificates.CheckForNode()); err != nil {
		printProblems(p.stderr, err)
		return exitFailure
	}
	for _, note := range cfg.Notes {
		fmt.Fprintf(p.stdout, "note: %s\n", note)
	}
	for _, w := range slices.Concat(cfg.Warnings, users.warnings, advice(cfg), memoryAdvice(cfg, p.memoryLimit)) {
		fmt.Fprintf(p.stdout, "warning: %s\n", w)
	}
	fmt.Fprintln(p.stdout, "the configuration is valid")
	return exitOK
}

// configError says why a configuration cannot be used, together with its warnings.
type configError struct {
	error
	warnings []string
}

func printProblems(w io.Writer, err error) {
	fmt.Fprintf(w, "*** FATAL CONFIG ERROR (Hapax %s) ***\n%v\n", version, err)
	if found, ok := errors.AsType[configError](err); ok {
		for _, warning := range found.warnings {
			fmt.Fprintf(w, "warning: %s\n", warning)
		}
	}
}

// sources describes where the values of cfg came from.
func sources(cfg *config.Config) string {
	var from []string
	if cfg.File != "" {
		from = append(from, "file "+cfg.File)
	}
	if cfg.Stdin {
		from = append(from, "standard input")
	}
	if cfg.Flags > 0 {
		from = append(from, counted(cfg.Flags, "flag"))
	}
	if cfg.Variables > 0 {
		from = append(from, counted(cfg.Variables, "environment variable"))
	}
	if len(from) == 0 {
		return "all defaults, " + progname.Server() + " --help lists them"
	}
	return strings.Join(from, ", ")
}

// counted returns text such as "1 flag" or "2 flags".
func counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return strconv.Itoa(n) + " " + what + "s"
}

// savesNothing reports whether the server writes neither a log nor snapshots, except when a
// client asks for a snapshot.
func savesNothing(cfg *config.Config) bool {
	return !cfg.Bool("appendonly") && len(cfg.SaveRules()) == 0 &&
		!shutdownMode(cfg, syscall.SIGTERM).Save && !shutdownMode(cfg, syscall.SIGINT).Save
}

// advice warns the operator about combinations of values that are risky.
func advice(cfg *config.Config) []string {
	var out []string
	switch {
	case cfg.Bool("appendonly"):
	case savesNothing(cfg):
		out = append(out, "Nothing is saved: all data, IDEM records included, is lost at shutdown. Run SAVE, then restart with appendonly yes")
	default:
		out = append(out, "appendonly no: a crash loses all writes since the last snapshot, and their operations can run twice. Restart with appendonly yes to keep every write")
	}
	if !cfg.Bool("protected-mode") && cfg.Text("requirepass") == "" && !cfg.DescribesDefaultUser() {
		out = append(out, "protected-mode no without requirepass: anyone who reaches the port can read and write. Set requirepass")
	}
	if minReplicas(cfg) > 0 && len(cfg.ClusterNodes()) == 0 {
		out = append(out, "min-replicas-to-write on a standalone server: every write is refused with NOREPLICAS. Set it to 0, or set cluster-nodes")
	}
	if cfg.Bool("idem-evict") && cfg.Text("maxmemory-policy") != "noeviction" && cfg.Int("maxmemory") > 0 {
		out = append(out, "idem-evict yes: an evicted IDEM record is forgotten, and its operation can run twice. Set idem-evict no")
	}
	return out
}
