package command

import (
	"strings"

	"github.com/hapaxkv/hapax/internal/acl"
)

// The commands as access rules see them, and what a request names among its arguments.

// Catalog lists the commands and categories that access rules can name. Commands have their
// original names, also after rename-command. Callers share the catalog, and must not change it.
func (t *Table) Catalog() *acl.Catalog { return t.catalog() }

func (t *Table) newCatalog() *acl.Catalog {
	c := &acl.Catalog{Categories: CategoryNames, Commands: make([]acl.Command, t.count), Missing: missingInRules}
	for _, row := range t.rows {
		c.Commands[row.id] = row.forRules(-1)
		for i := range row.Sub {
			c.Commands[row.Sub[i].id] = row.Sub[i].forRules(row.id)
		}
	}
	return c
}

func (row *Command) forRules(container int) acl.Command {
	c := acl.Command{Name: row.full, Container: container, Always: row.Flags&NoAuth != 0}
	for _, category := range row.Categories() {
		c.Categories = append(c.Categories, category[1:])
	}
	return c
}

// Check decides whether a user with these rights may send a request. at is the argument that is
// denied. IDEM RUN needs the rights to itself, and those to the command that it covers.
func (row *Command) Check(r *acl.Rights, args [][]byte) (why acl.Reason, at int) {
	var room [4]acl.Names
	if row.Covers == nil || row.Covers.Cmd == nil {
		return r.Check(row.id, args, row.appendNames(room[:0], args))
	}
	record := append(room[:0], acl.Names{First: 1, Last: 1, Step: 1, Access: accessOf(row.Keys[0].Flags)})
	if why, at = r.Check(row.id, args, record); why != acl.Allowed {
		return why, at
	}
	why, at = row.Covers.Cmd.Check(r, args[CoveredAt:])
	return why, at + CoveredAt
}

// DeniedName returns the name of the command that Check has denied at this argument.
func (row *Command) DeniedName(at int) string {
	if row.Covers != nil && at >= CoveredAt {
		return row.Covers.Cmd.full
	}
	return row.full
}

// ReadsAnyKey reports whether the client may run this command on keys that the request does not name.
func (c *Ctx) ReadsAnyKey() bool {
	r := c.Sess.User.Rights()
	return r.Full || r.ReadsAnyKey(c.Cmd.id, c.Args, c.Cmd.appendNames(nil, c.Args))
}

// appendNames finds the keys at the same positions as AppendKeys (I11).
func (row *Command) appendNames(dst []acl.Names, args [][]byte) []acl.Names {
	for i := range row.Keys {
		first, last, step := row.Keys[i].Positions(args)
		dst = append(dst, acl.Names{First: first, Last: last, Step: step, Access: accessOf(row.KeyFlags(&row.Keys[i], args))})
	}
	for i := range row.AccessChannels {
		n := acl.Names{Access: acl.Channel}
		if row.AccessChannels[i].Flags == "pattern" {
			n.Access = acl.Pattern
		}
		n.First, n.Last, n.Step = row.AccessChannels[i].Positions(args)
		dst = append(dst, n)
	}
	return dst
}

// accessOf translates the flags of a key. A command such as EXISTS has neither, and needs any
// access to the key.
func accessOf(flags string) (a acl.Access) {
	if strings.Contains(flags, "access") {
		a |= acl.Read
	}
	if strings.Contains(flags, "update") || strings.Contains(flags, "insert") || strings.Contains(flags, "delete") {
		a |= acl.Write
	}
	return a
}

// variableFlags marks a specification whose flags depend on the options.
const variableFlags = " variable_flags"

// KeyFlags returns what a request does to the keys of one specification. SET only overwrites and
// DELEX only deletes, unless an option needs the present value. BITFIELD with GET alone only reads.
func (row *Command) KeyFlags(k *KeySpec, args [][]byte) string {
	if k.covered != nil {
		return row.Covers.Cmd.KeyFlags(k.covered, args[CoveredAt:])
	}
	all, varies := strings.CutSuffix(k.Flags, variableFlags)
	if !varies {
		return all
	}
	flags, compared, options := "OW update", "RW update", args[min(3, len(args)):]
	switch row.full {
	case "bitfield":
		for _, option := range args[2:] {
			if Is(option, "set") || Is(option, "incrby") {
				return all
			}
		}
		return "RO access"
	case "delex":
		flags, compared, options = "RM delete", "RW delete", args[2:]
	}
	for _, option := range options {
		switch {
		case Is(option, "get"):
			return all
		case Is(option, "ifeq"), Is(option, "ifne"), Is(option, "ifdeq"), Is(option, "ifdne"):
			flags = compared
		}
	}
	return flags
}

// Redact removes secrets from a request, because MONITOR and others show the request after it has run.
func Redact(args [][]byte) {
	for i := range args {
		args[i] = []byte("(redacted)")
	}
}
