package settings

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
)

// files has the configuration file and the secret files as they were read, by their names.
type files map[string]file

type file struct {
	content []byte
	info    fs.FileInfo
}

// readFile follows symbolic links each time, because Kubernetes replaces a secret by changing a link.
func readFile(name string) (f file, err error) {
	if f.content, err = os.ReadFile(name); err == nil {
		f.info, err = os.Stat(name)
	}
	return f, err
}

// read reads a file only if it is not known.
func (known files) read(name string) ([]byte, error) {
	if f, ok := known[name]; ok {
		return f.content, nil
	}
	f, err := readFile(name)
	if err == nil {
		known[name] = f
	}
	return f.content, err
}

// unrepeatable returns the files that can be read only once, such as the pipe of <(command).
func (known files) unrepeatable() files {
	pipes := maps.Clone(known)
	maps.DeleteFunc(pipes, func(_ string, f file) bool { return f.info.Mode().IsRegular() })
	return pipes
}

// SecretWatch notices changes of secret files. It has no clock: call Look about once a second. Its zero value is ready.
type SecretWatch struct{ changes map[string]change }

// change is a new content of a file, and the number of looks in a row that have found it.
type change struct {
	content []byte
	looks   int
}

// Look returns the successor of g if a secret has changed, or nil. The error is about the files that cannot be used. They
// keep their old secrets, and do not hold up the others. Look never reads the configuration file, which somebody may be editing.
func (w *SecretWatch) Look(g *Gateway) (next *Gateway, wrong error) {
	earlier, accepted := w.changes, g.files
	w.changes = map[string]change{}
	for _, name := range g.secretFiles() {
		old := accepted[name]
		f, err := readFile(name)
		if err == nil && bytes.Equal(f.content, old.content) {
			continue
		}
		c := change{f.content, 1}
		if bytes.Equal(earlier[name].content, c.content) {
			c.looks += earlier[name].looks
		}
		if w.changes[name] = c; c.looks < f.looksNeeded(old) {
			continue
		}
		known := maps.Clone(accepted)
		if known[name] = f; err != nil {
			delete(known, name) // so the error names the line of the setting
		}
		if tried, err := g.successor(known); err == nil {
			next, accepted = tried, tried.files
		} else {
			wrong = errors.Join(wrong, err)
		}
	}
	return next, wrong
}

// looksNeeded says how often the same content must be seen before it counts. A part of a secret is a valid secret,
// so only time can tell that a writer has finished. A file that looks half written gets more time.
func (f file) looksNeeded(old file) int {
	if os.SameFile(f.info, old.info) && len(f.content) < len(old.content) && !bytes.HasSuffix(f.content, []byte("\n")) {
		return 6
	}
	return 2
}

// HasSecretFiles reports whether a SecretWatch has anything to look at.
func (g *Gateway) HasSecretFiles() bool { return len(g.secretFiles()) > 0 }

// secretFiles returns the names of those that can be read again.
func (g *Gateway) secretFiles() (names []string) {
	for name, f := range g.files {
		if name != g.input.File && f.info.Mode().IsRegular() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
