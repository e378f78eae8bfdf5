// Package slotmap says which group of nodes owns which hash slots, as one group knows it.
//
// What it promises: Merging the knowledge of groups gives the same result in any order. It never makes a
// group hold a slot: only the group's own log does that (I16).
//
// What it never does: input or output. The layout of a State is documented in docs/internals/format/slots.md.
package slotmap

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
)

// Slots is the number of hash slots.
const Slots = 16384

// MaxGroups is the greatest number of groups in a cluster, without those that were forgotten.
const MaxGroups = 64

// SameSettings are the directives that must be equal in both groups of a move, like users and functions. Otherwise keys
// would be less safe after it. Of audit-file, it only counts whether it is set.
var SameSettings = []string{"idem-protect", "idem-evict", "maxmemory-policy", "audit-file"}

// ID names a cluster, a group or a node. As text it has 16 hexadecimal digits.
type ID uint64

func (id ID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText also accepts the 40 digits of CLUSTER MYSHARDID.
func (id *ID) UnmarshalText(text []byte) error {
	if len(text) == 40 {
		text = text[:16]
	}
	n, err := strconv.ParseUint(string(text), 16, 64)
	if err != nil || len(text) != 16 {
		return fmt.Errorf("%.64q is not an id of 16 hexadecimal digits", text)
	}
	*id = ID(n)
	return nil
}

// State is what one group has in its log. A State that others can see never changes: edit a Clone.
type State struct {
	Version int `json:"version"`
	Cluster ID  `json:"cluster"` // the id of the first group, but see ForDrill
	Self    ID  `json:"self"`
	// Consensus is the id of the raft cluster that wrote this. A restore founds another one, and so shows itself.
	Consensus ID `json:"consensus"`
	// Restored: the group may have given slots away since its backup. It serves none until all groups have answered.
	Restored bool `json:"restored,omitempty"`
	// Drill: the data was restored for a test. Such a group and a real one refuse each other.
	Drill bool `json:"drill,omitempty"`
	// Replaced: the cluster has another group in its place: a restored backup of this one, or the original.
	Replaced bool    `json:"replaced,omitempty"`
	Groups   []Group `json:"groups"` // ascending by id, with Self
	Runs     Runs    `json:"runs"`
	Import   *Import `json:"import,omitempty"`
	Given    *Given  `json:"given,omitempty"`
}

// Version is that of the States which this release writes.
const Version = 1

// Group is what a group has said about itself.
type Group struct {
	ID ID `json:"id"`
	// Life grows with each restore, Term with each leader, and Edition with each other change. The greatest counts.
	Life    int64  `json:"life"`
	Term    uint64 `json:"term"`
	Edition uint64 `json:"edition"`
	Leader  ID     `json:"leader"`
	Nodes   []Node `json:"nodes"`
	Gone    bool   `json:"gone,omitempty"`   // it was forgotten, for ever
	Silent  bool   `json:"silent,omitempty"` // it does not answer this group. This is not passed on
}

// Node is a member of a group.
type Node struct {
	ID      ID     `json:"id"`
	Host    string `json:"host"`
	Port    int    `json:"port"`
	TLSPort int    `json:"tls_port,omitempty"`
	Bus     string `json:"bus"` // host and port for other nodes
	Up      bool   `json:"up,omitempty"`
}

// MoveID names one attempt to move slots.
type MoveID struct {
	From  ID     `json:"from"`
	Life  int64  `json:"life"`
	Term  uint64 `json:"term"`
	Count uint64 `json:"count"`
}

// Move is an attempt to give slots to another group. If it succeeds, they have this epoch.
type Move struct {
	ID    MoveID `json:"id"`
	To    ID     `json:"to"`
	Slots Range  `json:"slots"`
	Epoch uint64 `json:"epoch"`
}

// Import is a move as its target has logged it.
type Import struct {
	Move
	Ready bool `json:"ready,omitempty"` // it has all keys, and keeps them until the source has decided
}

// Given is the decision of a source. It stays in the State until the target has taken the slots.
type Given struct {
	Move
	Fence           int64 `json:"fence"` // the greatest that the source has given out
	TMilli          int64 `json:"t_milli"`
	FrozenMilli     int64 `json:"frozen_milli"`      // since when no lease in these slots could be renewed
	GraceUntilMilli int64 `json:"grace_until_milli"` // the end of the source's own grace period
}

// Clone returns a State that may be edited. The nodes of a group are shared, and must be replaced as a whole.
func (s *State) Clone() *State {
	c := *s
	c.Groups, c.Runs = slices.Clone(s.Groups), slices.Clone(s.Runs)
	if s.Import != nil {
		c.Import = new(*s.Import)
	}
	if s.Given != nil {
		c.Given = new(*s.Given)
	}
	return &c
}

// Group returns nil if there is no such group.
func (s *State) Group(id ID) *Group {
	if i, found := s.find(id); found {
		return &s.Groups[i]
	}
	return nil
}

// Others returns the other groups, without those that were forgotten.
func (s *State) Others() []Group {
	return slices.DeleteFunc(slices.Clone(s.Groups), func(g Group) bool { return g.Gone || g.ID == s.Self })
}

// Peers returns those of Others whose addresses are known.
func (s *State) Peers() []Group {
	return slices.DeleteFunc(s.Others(), func(g Group) bool { return !g.Located() })
}

// Alone tells whether this group holds all slots and knows no other one. Such data needs no cluster.
func (s *State) Alone() bool {
	return len(s.Others()) == 0 && !slices.ContainsFunc(s.Runs, func(r Run) bool { return !r.Held })
}

// Contact returns the node that clients are sent to: the leader, or else the first one.
func (g *Group) Contact() Node {
	return g.Nodes[max(slices.IndexFunc(g.Nodes, func(n Node) bool { return n.ID == g.Leader }), 0)]
}

// Address returns the host and port of the node for clients without TLS.
func (n Node) Address() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Port)) }

// String names the group in messages.
func (g *Group) String() string {
	if !g.Located() {
		return fmt.Sprintf("group %v", g.ID)
	}
	return fmt.Sprintf("group %v at %s", g.ID, g.Contact().Address())
}

// Encode returns the text of s.
func (s *State) Encode() []byte {
	text, _ := json.Marshal(s) // it has no type that can fail
	return text
}

// Decode trusts nothing.
func Decode(text []byte) (*State, error) {
	s := &State{}
	if err := json.Unmarshal(text, s); err != nil {
		return nil, fmt.Errorf("the map of slots is malformed: %w", err)
	}
	return s, s.Validate()
}

// Validate returns an error unless the methods of s are safe to call.
func (s *State) Validate() error {
	if s.Version != Version {
		return fmt.Errorf("the map of slots has version %d: it was written by a newer version of Hapax", s.Version)
	}
	malformed := func(what string) error { return fmt.Errorf("the map of slots is malformed: %s", what) }
	for i, g := range s.Groups {
		if len(g.Nodes) == 0 || i > 0 && g.ID <= s.Groups[i-1].ID {
			return malformed("a group has no nodes, or is out of order")
		}
	}
	next := 0
	for _, r := range s.Runs {
		if r.First != next || !r.Valid() || s.Group(r.Owner) == nil || r.Held && r.Owner != s.Self {
			return malformed("slots " + r.Range.String() + " are out of order, or have no valid owner")
		}
		next = r.Last + 1
	}
	switch {
	case next != Slots || s.Group(s.Self) == nil:
		return malformed("it lacks slots, or its own group")
	case s.Import != nil && (!s.Import.Slots.Valid() || s.Group(s.Import.ID.From) == nil),
		s.Given != nil && (!s.Given.Slots.Valid() || s.Group(s.Given.To) == nil):
		return malformed("a move has no valid slots, or names no known group")
	}
	return nil
}
