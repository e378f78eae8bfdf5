package clusterops

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// libraries are the texts of a group's functions, by the names of their libraries.
type libraries map[string]string

func (t *Tool) libraries(ctx context.Context, g *Group) (libraries, error) {
	reply, err := t.ask(ctx, g.Address, "FUNCTION", "LIST", "WITHCODE")
	if err != nil {
		return nil, fmt.Errorf("cannot list the functions of group %v: %w", g.ID, err)
	}
	found := libraries{}
	list, _ := reply.([]any)
	for _, library := range list {
		fields, _ := library.([]any)
		text := map[any]string{}
		for i := 0; i+1 < len(fields); i += 2 {
			text[fmt.Sprint(fields[i])], _ = fields[i+1].(string)
		}
		found[text["library_name"]] = text["library_code"]
	}
	return found, nil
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

func otherFunctions(a, b *Group, ofA, ofB libraries) (problems []string) {
	for _, name := range differing(ofA, ofB) {
		problems = append(problems, fmt.Sprintf("the library of functions %q differs between %v and %v. Send the same FUNCTION LOAD to both", name, a, b))
	}
	return problems
}

// differences compares each group that answers with the first one.
func (t *Tool) differences(ctx context.Context, c *Cluster) (problems []string, err error) {
	var first *Group
	var ofFirst libraries
	for _, g := range c.Groups {
		if g.Report == nil {
			continue
		}
		has, err := t.libraries(ctx, g)
		if err != nil {
			return problems, err
		}
		if first == nil {
			first, ofFirst = g, has
		}
		if len(has) > 0 || len(g.Slots) > 0 { // otherwise it gets them with its first slots
			problems = append(problems, otherFunctions(first, g, ofFirst, has)...)
		}
	}
	return problems, nil
}
