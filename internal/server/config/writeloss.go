package config

import (
	"fmt"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/quotes"
)

// Every stock file of Redis gives up durability, so these lines do not show that their user has chosen that. In a file
// they count only beside allowWriteLoss, or for a cache. Flags, variables and CONFIG SET always count.
var stockLines = []stockLine{{"appendonly", "no"}, {"appendfsync", "everysec"}}

type stockLine struct{ name, value string }

const allowWriteLoss = "allow-write-loss"

// isCache tells whether the user has turned off both the log and the snapshots. No stock file has save "".
func (c *Config) isCache() bool {
	return !c.Bool("appendonly") && c.IsSet("save") && c.Text("save") == ""
}

// ignoreStockLines gives each directive whose value is still that of a stock line in files its safe default. c has
// the values of all sources, so that a flag or a variable can allow the loss too. A flag --save "" does not make a cache:
// its user may rely on the log.
func (c *Config) ignoreStockLines(files *Config) {
	if c.Bool(allowWriteLoss) || files.isCache() && !c.Bool("appendonly") {
		return
	}
	for _, line := range stockLines {
		d := mustFind(line.name)
		if where := files.from[d.index]; c.values[d.index] == line.value && c.from[d.index] == where {
			c.values[d.index], c.from[d.index] = d.def, ""
			c.Notes = append(c.Notes, quotes.Printable(fmt.Sprintf("%s: %s %s is the default of Redis and can lose acknowledged writes, so Hapax uses %[2]s %[4]s. "+
				"To accept that loss, add %s yes", where, d.name, line.value, d.def, allowWriteLoss)))
		}
	}
}

// forFile returns c with allowWriteLoss, if a file needs that for the present values.
func (c *Config) forFile() *Config {
	if !c.isCache() && slices.ContainsFunc(stockLines, func(line stockLine) bool { return c.Text(line.name) == line.value }) {
		return c.With(allowWriteLoss, "yes")
	}
	return c
}

// pins tells whether a file must have a line for d even at its default, because a stock line in an included file would
// count otherwise.
func (c *Config) pins(d *directive) bool {
	return c.Bool(allowWriteLoss) && slices.ContainsFunc(stockLines, func(line stockLine) bool { return line.name == d.name })
}
