// Package acl decides what a user may do, by the access rules of Redis.
//
// A change of a user's rules replaces its Rights and never edits them. So a request is checked
// without a lock, and the change applies to the next request of every client. The package knows
// commands only by their names and categories. Callers tell it which arguments of a request are
// keys and channels, and close the connections of users who lost their rights. It knows no
// sockets, files or clocks.
package acl

import (
	"slices"
	"strings"
)

// Catalog lists what rules can name.
type Catalog struct {
	Commands   []Command
	Categories []string // without the @
	// Missing reports whether Redis or Valkey has a command or @category that is not among those above.
	// name is in lower case.
	Missing func(name string) bool
}

// Command is a command or subcommand. Its index in the Catalog is its number.
type Command struct {
	Name       string // "get" or "client|list"
	Container  int    // of a subcommand: the number of its container; otherwise -1
	Categories []string
	Always     bool // everybody may run it: AUTH and the like
}

// find returns the number of a command, or -1. It ignores case.
func (c *Catalog) find(name string) int {
	return slices.IndexFunc(c.Commands, func(row Command) bool { return strings.EqualFold(row.Name, name) })
}

func (c *Catalog) isContainer(number int) bool {
	return slices.ContainsFunc(c.Commands, func(row Command) bool { return row.Container == number })
}

// In returns the names of the commands in a category. It returns false if there is no such
// category.
func (c *Catalog) In(category string) (names []string, known bool) {
	category = strings.ToLower(category)
	if !slices.Contains(c.Categories, category) {
		return nil, false
	}
	for i := range c.Commands {
		if slices.Contains(c.Commands[i].Categories, category) {
			names = append(names, c.Commands[i].Name)
		}
	}
	return names, true
}

// Access says what a request does with a name among its arguments.
type Access uint8

const (
	Read Access = 1 << iota
	Write
	Channel // the name is a channel, not a key
	Pattern // the name is a pattern for channels
)

// Names are the arguments First, First+Step ... Last of a request.
type Names struct {
	First, Last, Step int
	Access            Access
}

// Reason says why a request is denied. If several selectors deny it, the greatest reason counts.
type Reason uint8

const (
	Allowed Reason = iota
	DeniedCommand
	DeniedKey
	DeniedLogin // wrong password or user
	DeniedChannel
)

// String returns the reason as ACL LOG shows it.
func (r Reason) String() string {
	return [...]string{"", "command", "key", "auth", "channel"}[r]
}

// redisError is an error with the text of Redis, which clients may look for.
type redisError string

func (e redisError) Error() string { return string(e) }
