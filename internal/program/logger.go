package program

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/base/quotes"
)

// levelMarks are the characters that Redis puts before a message: for debug, verbose,
// notice and warning.
const levelMarks = ".-*#"

// slogLevels are the levels of structured lines, in the same order.
var slogLevels = [...]slog.Level{slog.LevelDebug, slog.LevelDebug, slog.LevelInfo, slog.LevelWarn}

// logger writes lines in the format of Redis: pid:M date mark message. It opens the log
// file for each line, as Redis does, so that the file can be moved away.
type logger struct {
	format string // log-format
	level  atomic.Uint32

	mu   sync.Mutex
	out  io.Writer
	path string // "" means: write to out
}

func newLogger(out io.Writer, path string, level loglevel.Level) *logger {
	l := &logger{out: out, path: path}
	l.setLevel(level)
	return l
}

func (l *logger) setLevel(level loglevel.Level) { l.level.Store(uint32(level)) }

func (l *logger) printf(level loglevel.Level, format string, args ...any) {
	if uint32(level) < l.level.Load() {
		return
	}
	line := l.line(level, harmless(fmt.Sprintf(format, args...)))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.path != "" {
		if err := appendTo(l.path, line); err == nil {
			return
		}
		// If the log file fails, write the message to standard output instead of losing it.
	}
	// If standard output fails too, there is no place left to report it.
	_, _ = io.WriteString(l.out, line)
}

// harmless escapes a message, which may have text of clients. That text must not control the terminal
// of whoever reads the log. Further lines, such as those of a stack, are indented, so that none looks like a
// message of its own.
func harmless(message string) string {
	lines := strings.Split(strings.ReplaceAll(message, "\t", "    "), "\n")
	for i := range lines {
		lines[i] = quotes.Printable(lines[i])
	}
	return strings.Join(lines, "\n  ")
}

func (l *logger) line(level loglevel.Level, message string) string {
	var (
		line    strings.Builder
		handler slog.Handler
		now     = time.Now()
		every   = &slog.HandlerOptions{Level: slog.LevelDebug}
	)
	switch l.format {
	case "json":
		handler = slog.NewJSONHandler(&line, every)
	case "logfmt":
		handler = slog.NewTextHandler(&line, every)
	default:
		return fmt.Sprintf("%d:M %s %c %s\n", os.Getpid(), now.Format("02 Jan 2006 15:04:05.000"), levelMarks[level], message)
	}
	record := slog.NewRecord(now, slogLevels[level], message, 0)
	record.Add("pid", os.Getpid())
	_ = handler.Handle(context.Background(), record) // writing to a string cannot fail
	return line.String()
}

func (l *logger) notice(format string, args ...any)  { l.printf(loglevel.Notice, format, args...) }
func (l *logger) warning(format string, args ...any) { l.printf(loglevel.Warning, format, args...) }

// warn logs warnings about the configuration.
func (l *logger) warn(all ...string) {
	for _, text := range all {
		l.warning("Warning: %s", text)
	}
}

// tryLog checks at the start whether the log file can be written.
func tryLog(path string) error {
	if path == "" {
		return nil
	}
	return appendTo(path, "")
}

func appendTo(path, line string) error {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(line)
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	return err
}
