package clusterops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// setup is what must be the same in two groups for a move. The target would refuse only when its turn has come. Each map has texts by their names.
type setup struct {
	group                      *Group
	settings, users, functions map[string]string
}

func (t *Tool) setup(ctx context.Context, g *Group) (*setup, error) {
	get := []any{"CONFIG", "GET"}
	for _, name := range slotmap.SameSettings {
		get = append(get, name)
	}
	settings, settingsErr := t.ask(ctx, g.Address, get...)
	users, usersErr := t.ask(ctx, g.Address, "ACL", "LIST")
	functions, err := t.libraries(ctx, g)
	if err = cmp.Or(settingsErr, usersErr, err); err != nil {
		return nil, fmt.Errorf("cannot read the settings, users and functions of %v: %w", g, err)
	}
	s := &setup{g, pairs(settings), map[string]string{}, functions}
	if s.settings["audit-file"] != "" {
		s.settings["audit-file"] = "set" // the names may differ
	}
	lines, _ := users.([]any)
	for _, line := range lines {
		name, rules, _ := strings.Cut(strings.TrimPrefix(fmt.Sprint(line), "user "), " ")
		s.users[name] = passwords.ReplaceAllString(rules, " #") // the servers do not compare them either
	}
	return s, nil
}

var passwords = regexp.MustCompile(`( #[0-9a-f]{64})+`)

// pairs returns the texts of a reply with names and values.
func pairs(reply any) map[string]string {
	fields, _ := reply.([]any)
	texts := map[string]string{}
	for i := 0; i+1 < len(fields); i += 2 {
		texts[fmt.Sprint(fields[i])], _ = fields[i+1].(string)
	}
	return texts
}

func (t *Tool) libraries(ctx context.Context, g *Group) (map[string]string, error) {
	reply, err := t.ask(ctx, g.Address, "FUNCTION", "LIST", "WITHCODE")
	list, _ := reply.([]any)
	found := map[string]string{}
	for _, library := range list {
		fields := pairs(library)
		found[fields["library_name"]] = fields["library_code"]
	}
	return found, err
}

func (t *Tool) copyFunctions(ctx context.Context, from, to *Group) error {
	if has, err := t.libraries(ctx, to); err != nil || len(has) > 0 { // a reply may have been lost
		return err
	}
	dump, err := t.ask(ctx, from.Address, "FUNCTION", "DUMP")
	if err == nil {
		_, err = t.ask(ctx, to.Address, "FUNCTION", "RESTORE", dump)
	}
	return err
}

// differing returns the names whose values differ.
func differing(a, b map[string]string) []string {
	all := map[string]string{}
	maps.Copy(all, a)
	maps.Copy(all, b)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return a[name] == b[name] })
}

func (s *setup) differences(other *setup) (problems []string) {
	a, b := s.group, other.group
	for _, name := range differing(s.settings, other.settings) {
		problems = append(problems, fmt.Sprintf("the setting %s is %q in %v, but %q in %v", name, s.settings[name], a, other.settings[name], b))
	}
	for _, name := range differing(s.users, other.users) {
		problems = append(problems, fmt.Sprintf("the user %q differs between %v and %v. Give all nodes the same users", name, a, b))
	}
	for _, name := range differing(s.functions, other.functions) {
		problems = append(problems, fmt.Sprintf("the library of functions %q differs between %v and %v. Send the same FUNCTION LOAD to both", name, a, b))
	}
	return problems
}

// differences compares each group that answers with the first one.
func (t *Tool) differences(ctx context.Context, c *Cluster) (problems []string, err error) {
	var first *setup
	for _, g := range c.Groups {
		if g.Report == nil {
			continue
		}
		s, err := t.setup(ctx, g)
		if err != nil {
			return problems, err
		}
		if first = cmp.Or(first, s); len(s.functions) == 0 && len(g.Slots) == 0 {
			s.functions = first.functions // it gets them with its first slots
		}
		problems = append(problems, first.differences(s)...)
	}
	return problems, nil
}
