// Package secretenv reads a secret from the variable NAME, or from the file that NAME_FILE names, as container images do.
// A file that is missing or empty is an error, and never means "no secret". Errors have neither the content nor the name
// of the file, because that name may be a misplaced secret.
package secretenv

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/textfile"
)

// FileSuffix turns the variable with a secret into the variable with the path of its file.
const FileSuffix = "_FILE"

// Source is where secrets come from.
type Source struct {
	Environ []string // as from os.Environ
	Read    func(path string) ([]byte, error)
	Warn    func(text string)
}

// Get returns the secret from the variable or from its file, or "" if neither is set.
func (s Source) Get(variable string) (string, error) {
	secret, err := s.FromFile(variable)
	if err != nil {
		return "", fmt.Errorf("%s%s: %w", variable, FileSuffix, err)
	}
	return cmp.Or(secret, s.Value(variable)), nil
}

// Value returns the text of a variable. A blank one counts as not set.
func (s Source) Value(variable string) string {
	for _, entry := range s.Environ {
		value, found := strings.CutPrefix(entry, variable+"=")
		if found && strings.TrimSpace(value) != "" {
			return value
		}
	}
	return ""
}

// FromFile returns the secret in the variable's file, or "" if no file applies. The variable itself wins, because
// a user's start script may have copied the file into it while it still had the permission.
func (s Source) FromFile(variable string) (string, error) {
	path, direct := s.Value(variable+FileSuffix), s.Value(variable)
	if path == "" {
		return "", nil
	}
	secret, err := s.readLine(path)
	if direct == "" {
		return secret, err
	}
	if secret != direct {
		s.Warn(fmt.Sprintf("%s%s is ignored, because %[1]s is set too. Unset one of them", variable, FileSuffix))
	}
	return "", nil
}

func (s Source) readLine(path string) (string, error) {
	content, err := s.Read(path)
	line := strings.TrimRight(textfile.Decode(content), "\n")
	switch {
	case errors.Is(err, fs.ErrPermission):
		return "", fmt.Errorf("user %d may not read the file. Run as root: chown %[1]d FILE", os.Geteuid())
	case err != nil:
		return "", fmt.Errorf("the file cannot be read: %w. Set the variable to the path of a file with the secret", cmp.Or(errors.Unwrap(err), err))
	case strings.TrimSpace(line) == "":
		return "", errors.New("the file is empty. Write the secret into it, or unset the variable")
	case strings.ContainsAny(line, "\n\x00"):
		return "", errors.New("the file is not one line of text. Write only the secret into it")
	}
	return line, nil
}
