package config

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"
)

// Section is one part of the documented table. The help text and docs/configuration.md are
// generated from it.
type Section struct {
	Title, Intro string
	Idle         bool // its directives have no effect
	Rows         []Row
}

// Row describes one directive.
type Row struct {
	Name, Default, Values string
	Runtime               bool     // CONFIG SET may change it
	Doc                   string   // in Markdown, with links relative to docs/
	Choices               []string // the words that it accepts, if they are a fixed set
}

var markdownLink = regexp.MustCompile(`\[([^]]+)\]\(([^)#]*)[^)]*\)`)

// PlainDoc returns the meaning of the directive for a terminal, where a link becomes the name of its page.
func (r Row) PlainDoc() string {
	text := markdownLink.ReplaceAllStringFunc(r.Doc, func(link string) string {
		parts := markdownLink.FindStringSubmatch(link)
		return fmt.Sprintf("%s (%s)", parts[1], path.Join("docs", cmp.Or(parts[2], "configuration.md")))
	})
	if len(r.Choices) > 0 {
		text += " Values: " + r.Values + "."
	}
	return strings.ReplaceAll(text, "**", "")
}

// Describe returns the table in the order of the documentation.
func Describe() []Section {
	var out []Section
	for _, g := range allGroups {
		s := Section{Title: g.title, Intro: g.intro, Idle: g.idle}
		for i := range g.rows {
			d := &g.rows[i]
			s.Rows = append(s.Rows, Row{
				Name: d.name, Default: d.shownDefault(), Values: d.shownValues(),
				Runtime: !d.fixed && !d.starting && !d.protected, Doc: d.doc, Choices: d.choices,
			})
		}
		out = append(out, s)
	}
	return out
}

// shownDefault returns the default in the form that a configuration file uses.
func (d *directive) shownDefault() string {
	var out []string
	for _, line := range d.configLines(d.def) {
		out = append(out, strings.TrimPrefix(line, d.name+" "))
	}
	return strings.Join(out, ", ")
}

func (d *directive) shownValues() string {
	switch d.kind {
	case boolean:
		return "yes, no"
	case word:
		return strings.Join(d.choices, ", ")
	case words:
		return "some of " + strings.Join(d.choices, ", ")
	case integer:
		return bounds(strconv.FormatInt(d.min, 10), strconv.FormatInt(d.max, 10), d.max >= maxInt32)
	case memory:
		return bounds(formatMemory(max(d.min, 0)), formatMemory(d.max), d.max == maxInt64) + " bytes"
	case octal:
		return fmt.Sprintf("%o to %o, octal", d.min, d.max)
	case list:
		return "words"
	}
	return "text"
}

func bounds(lowest, highest string, open bool) string {
	if open {
		return "from " + lowest
	}
	return lowest + " to " + highest
}
