// Package tlsfiles makes the settings of crypto/tls from the directives about TLS and the PEM files that they name.
// It notices renewed files by itself, and never replaces a working certificate with one that cannot be used.
package tlsfiles

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/textfile"
	"github.com/hapaxkv/hapax/internal/server/config"
)

// Paths are the configured files.
type Paths struct {
	Certificate, Key string
	Authority        string // a file
	Authorities      string // a directory
}

// PathsOf returns the files of cfg. path makes a configured path absolute.
func PathsOf(cfg *config.Config, path func(string) string) Paths {
	return Paths{
		Certificate: path(cfg.Text("tls-cert-file")),
		Key:         path(cfg.Text("tls-key-file")),
		Authority:   path(cfg.Text("tls-ca-cert-file")),
		Authorities: path(cfg.Text("tls-ca-cert-dir")),
	}
}

// Files has the content of these files.
type Files struct{ Certificate, Key, Authorities string }

// Read returns what it could read, also with an error.
func (p Paths) Read() (Files, error) {
	var f Files
	var errs [4]error
	f.Certificate, errs[0] = ReadPEM("tls-cert-file", p.Certificate)
	f.Key, errs[1] = ReadPEM("tls-key-file", p.Key)
	if p.Authority != "" {
		f.Authorities, errs[2] = ReadPEM("tls-ca-cert-file", p.Authority)
	}
	if p.Authorities != "" {
		var more string
		more, errs[3] = ReadDirectory("tls-ca-cert-dir", p.Authorities)
		f.Authorities += "\n" + more
	}
	return f, errors.Join(errs[:]...)
}

// ReadPEM returns the text of a file. Errors name the directive or flag that the path comes from.
func ReadPEM(directive, path string) (string, error) {
	if path == "" {
		return "", fmt.Errorf("TLS needs %s", directive)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("%s: %w", directive, err)
	}
	return textfile.DecodePEM(b), nil
}

// flaws returns what is wrong with the files as text. That explains an error, or else that a part was skipped.
func (f Files) flaws() (all []string) {
	for _, file := range [][2]string{{"tls-cert-file", f.Certificate}, {"tls-key-file", f.Key}, {"tls-ca-cert-file or -dir", f.Authorities}} {
		if flaw := textfile.PEMFlaw(file[0], file[1]); flaw != "" {
			all = append(all, flaw)
		}
	}
	return all
}

// ReadDirectory returns the content of all files in a directory. It skips those that cannot
// be read, such as subdirectories and links to files that are gone.
func ReadDirectory(directive, dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", fmt.Errorf("%s: %w", directive, err)
	}
	var all strings.Builder
	for _, e := range entries {
		if b, err := os.ReadFile(filepath.Join(dir, e.Name())); err == nil {
			all.WriteString(textfile.DecodePEM(b))
		}
	}
	return all.String(), nil
}
