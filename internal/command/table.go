package command

import (
	"bytes"
	"slices"
	"strings"
	"sync"

	"github.com/hapaxkv/hapax/internal/acl"
)

// Table holds the commands of a server.
type Table struct {
	rows  []*Command // top level, in order
	count int        // with subcommands
	names nameIndex

	catalog func() *acl.Catalog // made once: tests start thousands of servers, and it took 15% of their time

	runAlone *Command   // the rows of IDEM RUN, see cover.go
	runWith  []*Command // by the id of the covered command
}

// NewTable creates a table with the commands of all families, in this order.
func NewTable(families ...[]Command) *Table {
	t := &Table{}
	t.catalog = sync.OnceValue(t.newCatalog)
	for _, family := range families {
		for _, row := range family {
			t.rows = append(t.rows, &row)
			t.add(&row, "")
		}
	}
	t.names = newNameIndex(t.rows)
	for _, row := range t.rows {
		if row.RunCovering != nil {
			t.addRunRows(row)
		}
	}
	return t
}

// add adds a command and copies of its subcommands, and numbers them.
func (t *Table) add(c *Command, container string) {
	c.full = container + c.Name
	c.id = t.count
	t.count++
	c.Sub = slices.Clone(c.Sub)
	for i := range c.Sub {
		t.add(&c.Sub[i], c.Name+"|")
	}
}

// All returns the top-level commands in table order.
func (t *Table) All() []*Command { return t.rows }

// Count returns the number of commands, including subcommands.
func (t *Table) Count() int { return t.count }

// FullName returns a name such as "set" or "client|list".
func (c *Command) FullName() string { return c.full }

// NameWords returns how many words of a request name the command: 1, or 2 for a subcommand.
func (c *Command) NameWords() int { return 1 + strings.Count(c.full, "|") }

// ID returns the number of the command, for per-command counters. It is less than Count.
func (c *Command) ID() int { return c.id }

// Lookup finds a command by its name, ignoring case. It returns nil for an unknown name,
// and allocates nothing.
func (t *Table) Lookup(name []byte) *Command { return t.names.find(name) }

// sub finds a subcommand by its name, ignoring case.
func (c *Command) sub(name []byte) *Command {
	for i := range c.Sub {
		if Is(name, c.Sub[i].Name) {
			return &c.Sub[i]
		}
	}
	return nil
}

// Resolve finds the command that runs for args. For a container this is the subcommand. The
// error is the reply: unknown command, unknown subcommand, or wrong number of arguments.
// With the last one, and if IDEM RUN cannot cover its command, the command is returned too, for its statistics.
func (t *Table) Resolve(args [][]byte) (*Command, error) {
	c := t.Find(args)
	switch {
	case c == nil:
		return nil, t.unknown(args)
	case !c.Takes(len(args)):
		return c, WrongArity(c)
	case c.RunCovering != nil && isRun(args):
		return t.findRun(c, args)
	}
	return c, nil
}

// Find is Resolve without the checks, and without the rows of IDEM RUN. It returns nil if there is no such
// command. For a container without a subcommand it returns the container.
func (t *Table) Find(args [][]byte) *Command {
	c := t.names.find(args[0])
	if c == nil || len(c.Sub) == 0 || len(args) == 1 {
		return c
	}
	return c.sub(args[1])
}

// Named finds a command by its full name, such as "client|list".
func (t *Table) Named(name []byte) *Command {
	parent, child, ofContainer := bytes.Cut(name, []byte("|"))
	c := t.Lookup(parent)
	if c == nil || !ofContainer {
		return c
	}
	return c.sub(child)
}

// Takes reports whether the command accepts argc arguments, including its name.
func (c *Command) Takes(argc int) bool {
	return argc == c.Arity || c.Arity < 0 && argc >= -c.Arity
}

// WrongArity returns the error for a wrong number of arguments of c.
func WrongArity(c *Command) error {
	text := "ERR wrong number of arguments for '" + c.full + "' command"
	if c.DocGroup == HapaxGroup {
		text += c.Usage()
	}
	return Error(text)
}

// WrongSubcommand returns the error of a container for arguments that its subcommand does not take.
func (c *Ctx) WrongSubcommand() error {
	container, _, _ := strings.Cut(c.Cmd.full, "|")
	return Error("ERR unknown subcommand or wrong number of arguments for '" + Echo(c.Args[1], EchoBytes) +
		"'. Try " + strings.ToUpper(container) + " HELP.")
}

// EchoBytes is how many bytes of a request an error repeats at most, as in Redis.
const EchoBytes = 128

func (t *Table) unknown(args [][]byte) error {
	if c := t.names.find(args[0]); c != nil {
		sub := Echo(args[1], EchoBytes)
		return Error(strings.TrimSuffix("ERR unknown subcommand '"+sub+"'. Try "+
			strings.ToUpper(c.Name)+" HELP. "+missingNote(c.full+"|"+sub), " "))
	}
	return Unknown(args)
}

// Unknown returns the error for a command that does not exist.
func Unknown(args [][]byte) error {
	name := Echo(args[0], EchoBytes)
	var b strings.Builder
	b.WriteString("ERR unknown command '")
	b.WriteString(name)
	b.WriteString("', with args beginning with: ")
	for room, i := EchoBytes, 1; i < len(args) && room > 0; i++ {
		shown := Echo(args[i], room)
		b.WriteString("'" + shown + "' ")
		room -= len(shown) + len("'' ")
	}
	b.WriteString(missingNote(name))
	return Error(b.String())
}

// Echo prepares a part of a request for an error line. It returns at most max bytes, cuts
// at the first NUL as Redis does, and replaces line breaks.
func Echo(b []byte, max int) string {
	b = b[:min(len(b), max)]
	out := make([]byte, 0, len(b))
	for _, c := range b {
		switch c {
		case 0:
			return string(out)
		case '\r', '\n':
			c = ' '
		}
		out = append(out, c)
	}
	return string(out)
}

// HapaxGroup is the DocGroup of Hapax's own commands. The Redis manual does not explain
// them, so errors about their arguments show how to use them.
const HapaxGroup = "hapax"

// Usage returns the end of an error text, with every form of the command from its Syntax:
// ", use ONCE key ttl_ms".
func (c *Command) Usage() string {
	before, choices, _ := strings.Cut(strings.TrimSuffix(c.Syntax, ">"), "<")
	var forms []string
	for choice := range strings.SplitSeq(choices, " | ") {
		forms = append(forms, strings.ToUpper(c.Name)+" "+before+choice)
	}
	if c.KeylessSyntax != "" {
		forms = append(forms, strings.ToUpper(c.Name)+" "+c.KeylessSyntax)
	}
	return ", use " + strings.ReplaceAll(strings.Join(forms, " or "), "-", "_")
}
