package routing

import (
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file reads a path as a lenient service may.

// Loose returns the same text for all paths that some service takes for the same. They may differ in
// case, escapes, slashes and backslashes, spaces around a segment, and parameters after a semicolon. ok is
// false if services can disagree on more: the path has a segment . or .., a NUL, or too many layers of escapes.
func Loose(p string) (loose string, ok bool) {
	p, ok = decoded(p)
	segments := strings.FieldsFunc(p, func(c rune) bool { return c == '/' || c == '\\' })
	for i, segment := range segments {
		segment, _, _ = strings.Cut(segment, ";")
		segments[i] = strings.TrimSpace(segment)
		ok = ok && segments[i] != "." && segments[i] != ".."
	}
	return path.Clean("/" + strings.Join(segments, "/")), ok && !strings.Contains(p, "\x00")
}

var escape = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)

// decoded returns p in lower case and without escapes. whole is false if it has too many layers of them.
func decoded(p string) (plain string, whole bool) {
	const maxLayers = 4
	escaped := func() bool { return strings.Contains(p, "%") && escape.MatchString(p) }
	for layer := 0; layer < maxLayers && escaped(); layer++ {
		p = escape.ReplaceAllStringFunc(p, func(one string) string { // a stray percent sign must not hide the escapes beside it
			c, _ := url.PathUnescape(one)
			return c
		})
	}
	return strings.ToLower(strings.ToUpper(p)), !escaped()
}

// CouldReach reports whether a service could take a path for one of looseRoots, which are results of Loose, or for a
// path below one.
func CouldReach(escapedPath string, looseRoots []string) bool {
	if len(looseRoots) == 0 {
		return false
	}
	if loose, ok := Loose(escapedPath); ok {
		return slices.ContainsFunc(looseRoots, func(root string) bool { return below(loose, root, "/?#") || hasFormat(loose, root) })
	}
	plain, whole := decoded(escapedPath)
	return !whole || slices.ContainsFunc(looseRoots, func(root string) bool { return strings.Contains(plain, path.Base(root)) })
}

// below reports whether p is root, or continues it with one of the separators.
func below(p, root, separators string) bool {
	rest, ok := strings.CutPrefix(p, root)
	return root == "/" || ok && (rest == "" || strings.IndexByte(separators, rest[0]) >= 0)
}

// hasFormat reports whether p is root with an ending such as .json.
func hasFormat(p, root string) bool {
	rest, ok := strings.CutPrefix(p, root)
	if end := strings.IndexAny(rest, "?#"); end >= 0 {
		rest = strings.TrimRight(rest[:end], "/")
	}
	return ok && strings.HasPrefix(rest, ".") && !strings.Contains(rest, "/")
}
