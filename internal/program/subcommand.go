package program

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/spelling"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/tool"
)

// exitUsage is the exit code if a subcommand was called with wrong arguments.
const exitUsage = 2

// subcommand is a tool that works on files and serves no clients.
type subcommand struct {
	name string
	args string // arguments after the name, in the usage line
	does string // what it does, in one line
	more string // paragraphs for --help, below the flags
	// setup declares the flags and returns the function that runs after they are parsed.
	setup func(c *toolCall) func() error
}

var subcommands = []subcommand{checkCommand, dumpCommand, statCommand, repairCommand, backupCommand, restoreCommand, exportCommand}

// toolCall is one call of a subcommand.
type toolCall struct {
	p     *process
	flags *flag.FlagSet
	path  string   // the argument, absolute
	words []string // the arguments, as they were given

	pathless bool    // the argument may be missing
	several  bool    // more arguments may follow. They are only in words
	audit    string  // audit file, for check
	output   *string // if it is not nil, it gets a second argument, absolute
	outputIs string  // what that argument is

	onSignal atomic.Pointer[context.CancelFunc] // see handleSignals
}

// handleSignals returns a context that the first signal ends. The tool must then end by itself.
func (c *toolCall) handleSignals() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	c.onSignal.Store(&cancel)
	return ctx
}

// errFailed says that a tool found a problem and has already printed it. Only the exit code
// is still missing.
var errFailed = errors.New("failed")

// usageError is an error in the arguments.
type usageError struct{ error }

// findSubcommand returns the tool that the first argument names, or nil. A configuration
// file named like a tool can be given as ./check.
func findSubcommand(args []string) *subcommand {
	if len(args) == 0 {
		return nil
	}
	for i := range subcommands {
		if subcommands[i].name == args[0] {
			return &subcommands[i]
		}
	}
	return nil
}

// bareWord matches words that look like the name of a tool. Names of configuration files
// rarely do.
var bareWord = regexp.MustCompile(`^[A-Za-z]+$`)

// unknownWord returns an error text if the first argument looks like the name of a tool,
// but is neither a tool nor a file. The text suggests the right name. For all other
// arguments it returns "".
func (p *process) unknownWord() string {
	if len(p.args) == 0 || !bareWord.MatchString(p.args[0]) {
		return ""
	}
	word := p.args[0]
	if _, err := os.Stat(p.path(word)); err == nil {
		return ""
	}
	names := make([]string, len(subcommands))
	for i, s := range subcommands {
		names[i] = s.name
	}
	guess := ""
	if near, _ := spelling.Nearest(strings.ToLower(word), names); near != "" {
		guess = " Did you mean '" + near + "'?"
	}
	return fmt.Sprintf("there is no tool and no configuration file '%s'.%s\n"+
		"The tools are %s. To start the server, leave the word out. See hapax-server --help.",
		word, guess, strings.Join(names, ", "))
}

// tool runs a subcommand and returns the exit code. A signal ends it at once. This is safe,
// because every tool that writes files can be interrupted.
func (p *process) tool(s *subcommand) int {
	code := make(chan int, 1)
	p.stderr = withoutSecrets(p.stderr, p.args, p.env) // a remote may also be given by mistake
	call := &toolCall{p: p}
	go func() { code <- call.run(s) }()
	for {
		select {
		case c := <-code:
			return c
		case sig := <-p.signals:
			if sig == syscall.SIGHUP {
				continue
			}
			stop := call.onSignal.Swap(nil)
			if stop == nil {
				return exitInterrupted
			}
			(*stop)()
		}
	}
}

func (p *process) runTool(s *subcommand) int { return (&toolCall{p: p}).run(s) }

func (c *toolCall) run(s *subcommand) int {
	p := c.p
	c.flags = flag.NewFlagSet(s.name, flag.ContinueOnError)
	c.flags.SetOutput(io.Discard)
	run := s.setup(c)
	err := c.parse(p.args[1:])
	if err == nil && c.path != "" {
		err = errors.Join(refuseRedis(s.name, c.path), refusePart(c.path), refuseBackupDir(s.name, c.path))
	}
	if err == nil {
		err = run()
	}
	var usage usageError
	switch {
	case err == nil, errors.Is(err, syscall.EPIPE): // the reader of the output closed it
		return exitOK
	case errors.Is(err, flag.ErrHelp):
		c.help(p.stdout, s)
		return exitOK
	case errors.Is(err, errFailed):
		return exitFailure
	case errors.Is(err, context.Canceled):
		return exitInterrupted
	case errors.As(err, &usage):
		p.complain("hapax-server %s: %v\nUsage: hapax-server %s %s\nSee hapax-server %s --help.",
			s.name, err, s.name, s.args, s.name)
		return exitUsage
	}
	p.complain("hapax-server %s: %v", s.name, err)
	return exitFailure
}

// refusePart returns an error if file is a part of a store other than a snapshot. Without
// this check, such a file would look like a damaged snapshot.
func refusePart(file string) error {
	if info, err := os.Stat(file); err != nil || info.IsDir() {
		return nil // the tool itself will report the error
	}
	for _, dir := range []string{path.Dir(file), path.Dir(path.Dir(file))} {
		found, err := datadir.HasStore(vfs.ReadOnly(), dir)
		if err == nil && found && belongsToStore(dir, file) && path.Dir(file) != path.Join(dir, datadir.SnapshotDir) {
			return fmt.Errorf("%s is not a snapshot, but a part of the data directory %s. "+
				"Use that directory, or a file in its snapshot directory", file, dir)
		}
	}
	return nil
}

// parse reads the flags before and after the argument.
func (c *toolCall) parse(args []string) error {
	var rest []string
	for {
		if err := c.flags.Parse(args); err != nil {
			if errors.Is(err, flag.ErrHelp) {
				return err
			}
			return usageError{flagError(err)}
		}
		if c.flags.NArg() == 0 {
			break
		}
		rest = append(rest, c.flags.Arg(0))
		args = c.flags.Args()[1:]
	}
	if c.words = rest; len(rest) == 0 && c.pathless {
		return nil
	}
	if c.output != nil && len(rest) > 0 {
		if len(rest) != 2 {
			return usageError{fmt.Errorf("it needs two paths, the data and %s, but got: %s", c.outputIs, strings.Join(rest, ", "))}
		}
		*c.output, rest = c.p.path(rest[1]), rest[:1]
	}
	switch {
	case len(rest) == 0:
		return usageError{errors.New("the path is missing")}
	case len(rest) > 1 && !c.several:
		return usageError{fmt.Errorf("only one path is allowed, but there are %d: %s", len(rest), strings.Join(rest, ", "))}
	}
	c.path = filepath.ToSlash(c.p.path(rest[0]))
	return nil
}

// flagError rewrites an error of package flag with flags as people write them: --name.
func flagError(err error) error {
	text := err.Error()
	if name, unknown := strings.CutPrefix(text, "flag provided but not defined: -"); unknown {
		return fmt.Errorf("there is no flag --%s", name)
	}
	return errors.New(strings.Replace(text, " for flag -", " for --", 1))
}

func (c *toolCall) help(w io.Writer, s *subcommand) {
	fmt.Fprintf(w, c.p.named("Usage: hapax-server %s %s\n\n%s\n\n"), s.name, s.args, s.does)
	c.flags.VisitAll(func(f *flag.Flag) {
		value, text := flag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + value)
		fmt.Fprintf(w, "  %-18s %s\n", name, text)
	})
	fmt.Fprintf(w, "  %-18s %s\n", "--help", "print this help")
	if s.more != "" {
		fmt.Fprintf(w, "\n%s\n", c.p.named(s.more))
	}
	fmt.Fprint(w, "\nExit code: 0 good, 1 damaged or failed, 2 wrong arguments. See docs/operating/tools.md for examples.\n")
}

// target returns what the argument names, on a read-only file system.
func (c *toolCall) target() *tool.Target {
	return &tool.Target{FS: vfs.ReadOnly(), Path: c.path, PlaceOf: placeOf, Progress: c.p.progress(),
		Warn: func(text string) { c.p.complain("warning: %s", text) }}
}

func placeOf(key []byte, secrets *[4]uint64) uint64 { return uint64(shard.PlaceOf(key, secrets)) }

// progressPeriod is how often a long task reports its progress.
const progressPeriod = time.Second

// progress prints progress lines on standard error. It prints nothing for short tasks.
func (p *process) progress() func(what string, done, total int64) {
	clocks := cmp.Or(p.clocks, clock.System())
	_, lastNano := clocks.Read()
	return func(what string, done, total int64) {
		_, nowNano := clocks.Read()
		if time.Duration(nowNano-lastNano) < progressPeriod || total < 1<<20 { // a small step did not take that long: the time has passed before it
			return
		}
		lastNano = nowNano
		fmt.Fprintf(p.stderr, "%s: %d%% of %d MB\n", what, done*100/total, total>>20)
	}
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// wrongPath makes the error for a missing path easier to read.
func wrongPath(err error) error {
	var pathError *os.PathError
	if errors.As(err, &pathError) && errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s: there is no such file or directory", pathError.Path)
	}
	return err
}
