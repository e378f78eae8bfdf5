package clusterops

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// ErrNoGroup marks a name that means no group of the cluster.
var ErrNoGroup = errors.New("no such group")

// Find returns the groups that an operator has named, each by its id or by the address of any of its nodes. They may
// have been forgotten.
func (t *Tool) Find(ctx context.Context, c *Cluster, names ...string) (ids []slotmap.ID, err error) {
	for _, name := range names {
		id, err := t.find(ctx, c, name)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoGroup, err)
		}
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

func (t *Tool) find(ctx context.Context, c *Cluster, name string) (id slotmap.ID, err error) {
	if id.UnmarshalText([]byte(name)) == nil {
		if c.Map.Group(id) == nil {
			return 0, fmt.Errorf("%s is not the id of a group. 'hapax cluster status' lists them", name)
		}
		return id, nil
	}
	name = withPort(name)
	var present, gone []slotmap.ID
	for _, g := range c.Map.Groups {
		switch {
		case !slices.ContainsFunc(g.Nodes, func(n slotmap.Node) bool { return name == n.Address() || name == t.Nodes.Address(n) }):
		case g.Gone:
			gone = append(gone, g.ID)
		default:
			present = append(present, g.ID)
		}
	}
	switch {
	case len(present) > 1: // a new group runs on the machines of a lost one
		return 0, fmt.Errorf("%s is an address of the groups %v. Name one by its id", name, present)
	case len(present) == 1:
		return present[0], nil
	}
	// The node may have another name in the cluster. If not, only the node knows why it is missing.
	switch r, err := t.Nodes.Report(ctx, name); {
	case err != nil && len(gone) > 0:
		return gone[0], nil
	case err != nil:
		return 0, fmt.Errorf("no group has the address %s, and that node cannot be asked: %w", name, err)
	case r.Joining:
		return 0, notJoined(name, r)
	case r.State.Cluster != c.Map.Cluster || c.Map.Group(r.State.Self) == nil:
		return 0, errors.New(strings.Join(append([]string{name + " is in another cluster. A new group needs cluster-join and empty directories"}, r.Problems...), ". "))
	default:
		return r.State.Self, nil
	}
}

// withPort adds the default port to an address that has none.
func withPort(address string) string {
	_, _, err := net.SplitHostPort(address)
	if err != nil {
		return net.JoinHostPort(strings.Trim(address, "[]"), "6379")
	}
	return address
}

// ParseSlots reads a list such as 0-99,4000.
func ParseSlots(text string) (ranges []slotmap.Range, err error) {
	for part := range strings.SplitSeq(text, ",") {
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		a, firstErr := strconv.Atoi(first)
		b, lastErr := strconv.Atoi(last)
		r := slotmap.Range{First: a, Last: b}
		if firstErr != nil || lastErr != nil || !r.Valid() {
			return nil, fmt.Errorf("%q is no slot and no range of slots. Write them as in 0-99,4000, from 0 to %d", part, slotmap.Slots-1)
		}
		ranges = append(ranges, r)
	}
	return ranges, nil
}

// FormatSlots writes what ParseSlots reads.
func FormatSlots(ranges []slotmap.Range) string {
	texts := make([]string, len(ranges))
	for i, r := range ranges {
		texts[i] = r.String()
	}
	return strings.Join(texts, ",")
}

// Size returns a number of bytes for people.
func Size(bytes int64) string { return humanize.IBytes(uint64(max(bytes, 0))) }
