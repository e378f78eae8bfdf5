package config

import (
	"fmt"
	"strings"
)

// SetError is the error reply to a CONFIG SET. The command has changed nothing.
type SetError string

func (e SetError) Error() string { return string(e) }

// Failed returns the error for one argument. why may be empty.
func Failed(name, why string) error {
	reply := fmt.Sprintf("ERR CONFIG SET failed (possibly related to argument '%s')", name)
	if why != "" {
		reply += " - " + why
	}
	return SetError(reply)
}

// errImmutable is the reason for directives that cannot change after the start.
const errImmutable = "can't set immutable config"

// Set returns a copy with all of the new values, or an error whose text is the reply.
func (c *Config) Set(pairs [][2]string) (*Config, error) {
	if err := c.maySet(pairs); err != nil {
		return nil, err
	}
	next := c.clone()
	for _, p := range pairs {
		d, as := find(p[0])
		now := c.values[d.index]
		before := now
		if d.merges {
			before = ""
		}
		value, err := d.parse(d.split(p[1]), before)
		switch {
		case err != nil:
			return nil, Failed(as, err.Error())
		case value == now: // allowed for every directive, which counts as set from now on
		case d.starting:
			return nil, Failed(as, errImmutable)
		case d.refuse != "" && value != d.def:
			return nil, Failed(as, d.refuse)
		}
		next.values[d.index], next.from[d.index] = value, "CONFIG SET"
	}
	return next, nil
}

// maySet returns an error for the first pair that no value could make right: its name is
// unknown, may not be set, or was repeated. As in Redis, two different names of one
// directive do not count as repeated, and the later one wins.
func (c *Config) maySet(pairs [][2]string) error {
	seen := map[string]bool{}
	for _, p := range pairs {
		d, as := find(p[0])
		switch {
		case d == nil:
			return SetError(fmt.Sprintf("ERR Unknown option or number of arguments for CONFIG SET - '%s'", p[0]))
		case d.fixed:
			return Failed(p[0], errImmutable)
		case d.protected && c.Text("enable-protected-configs") != "yes":
			return Failed(p[0], "can't set protected config")
		case seen[as]:
			return Failed(p[0], "duplicate parameter")
		}
		seen[as] = true
	}
	return nil
}

// Get answers CONFIG GET. It returns names and values in table order, each name once. If a
// directive was asked for by an alias, the result has the alias. match compares a pattern
// with a name and ignores case.
func (c *Config) Get(patterns []string, match func(pattern, name string) bool) [][2]string {
	var out [][2]string
	told := map[string]bool{}
	tell := func(name string, d *directive) {
		if key := strings.ToLower(name); !told[key] {
			told[key] = true
			out = append(out, [2]string{name, c.values[d.index]})
		}
	}
	for _, pattern := range patterns {
		if !strings.ContainsAny(pattern, "[*?") {
			if d, _ := find(pattern); d != nil {
				tell(pattern, d)
			}
			continue
		}
		for _, d := range directives {
			for _, name := range d.names() {
				if !d.hidden && match(pattern, name) {
					tell(name, d)
				}
			}
		}
	}
	return out
}
