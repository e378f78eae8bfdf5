package routing

import (
	"cmp"
	"slices"
)

// index finds the routes of a layout that can share a URL with an area. Without it, each route of one layout would be
// compared with each route of another. It is a trie of the host and the segments of the path.
type index struct {
	routes   []int // that end here, by their position in the layout
	children map[string]*index
}

// indexed is a layout with its index.
type indexed struct {
	Layout
	*index
}

// segments begins with the host. A route for all hosts has a parameter there.
func (a Area) segments() []string {
	return append([]string{cmp.Or(a.Host, Parameter)}, PatternOf(a.Path)...)
}

func (l Layout) index() *index {
	root := &index{children: map[string]*index{}}
	for i := range l {
		node := root
		for _, segment := range l[i].area().segments() {
			if node.children[segment] == nil {
				node.children[segment] = &index{children: map[string]*index{}}
			}
			node = node.children[segment]
		}
		node.routes = append(node.routes, i)
	}
	return root
}

// overlapping returns the positions of the routes in ascending order, which is that of their precedence.
func (x *index) overlapping(a Area) []int {
	found := x.collect(nil, a.segments())
	slices.Sort(found)
	return found
}

func (x *index) collect(found []int, segments []string) []int {
	if x == nil {
		return found
	}
	found = append(found, x.routes...)
	if len(segments) > 0 && segments[0] != Parameter {
		found = x.children[segments[0]].collect(found, segments[1:])
		return x.children[Parameter].collect(found, segments[1:])
	}
	for _, child := range x.children { // an area includes all paths below it
		found = child.collect(found, segments[min(1, len(segments)):])
	}
	return found
}
