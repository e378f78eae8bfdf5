package config

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/textfile"
)

const (
	// maxIncludeDepth and maxFiles stop files that include each other from being read
	// forever.
	maxIncludeDepth = 16
	maxFiles        = 1000
	maxFileBytes    = 16 << 20
)

// file reads one file and the files that it includes. includer is the place that names the
// file, or "" for the command line.
func (l *loader) file(includer, path string) {
	where, what := path, ""
	if includer != "" {
		where, what = includer, "include: "+path+": "
	}
	if len(l.within) == maxIncludeDepth || l.files == maxFiles || slices.Contains(l.within, path) {
		l.problem(where, "%sincluded too often: at most %d levels and %d files, and no file by itself", what, maxIncludeDepth, maxFiles)
		return
	}
	content, err := l.in.Read(path)
	if err != nil {
		l.problem(where, "%scan't read the configuration file: %s", what, cause(err))
		return
	}
	l.files++
	l.within = append(l.within, path)
	l.lines(path, content)
	l.within = l.within[:len(l.within)-1]
}

// stdin reads the configuration from standard input.
func (l *loader) stdin() {
	content, err := io.ReadAll(io.LimitReader(l.in.Stdin, maxFileBytes+1))
	if err != nil {
		l.problem("standard input", "can't read the configuration: %s", err)
		return
	}
	l.within = append(l.within, filepath.Join(l.in.Dir, "standard input"))
	l.lines("standard input", content)
	l.within = l.within[:len(l.within)-1]
}

// lines reads the content of a file. Errors name the file and the line.
func (l *loader) lines(name string, content []byte) {
	if len(content) > maxFileBytes {
		l.problem(name, "larger than %d bytes, this is no configuration file", maxFileBytes)
		return
	}
	number := 0
	for line := range strings.Lines(textfile.Decode(content)) {
		number++
		l.line(fmt.Sprintf("%s:%d", l.shown(name), number), line)
	}
}

func (l *loader) line(where, line string) {
	if isComment(line) {
		return
	}
	line = strings.Trim(line, " \t\r\n")
	args, err := splitLine(line)
	if err != nil {
		l.problem(where, "%s%s", err, textfile.Hint(line))
		return
	}
	l.setWritten(where, strings.ToLower(args[0]), args[1:], line)
}

// isComment is also true for an empty line.
func isComment(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || line[0] == '#'
}

// shown returns a path as messages show it: relative if it is below the working directory.
func (l *loader) shown(path string) string {
	if rel, err := filepath.Rel(l.in.Dir, path); err == nil && filepath.IsLocal(rel) {
		return rel
	}
	return path
}

// absolute makes path absolute, relative to dir.
func absolute(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

// cause returns an error without the path that a PathError repeats.
func cause(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}
