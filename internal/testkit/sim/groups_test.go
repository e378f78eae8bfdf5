package sim

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/cryptotest"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/server"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// fleet is several groups and the network between them. Like a cluster, it depends only on the seed.
type fleet struct {
	cluster  // without nodes: it has the seed, the true time, the events, and the settings for new groups
	groups   []*group
	drills   []*group
	warnings []string
	founded  int // groups so far
	sites    map[string]*site

	mails    []*mail
	stormy   bool               // messages get lost, doubled and delayed
	withhold func(m *mail) bool // nil, or which mails stay on their way
	watch    func(m *mail)      // nil, or called for each mail that is sent

	serving []*shard.Ownership // at the last check
}

// group is a cluster in a fleet. A restore gives it new nodes at the same addresses.
type group struct {
	*cluster
	f         *fleet
	name      string
	id        slotmap.ID
	consensus uint64
	join      []string // cluster-join
	foundWith []string // takes the place of a missing join until the cluster is founded, as if the operator then removed it
	emptied   bool     // it has lost its data, and has not been restored
	skewMilli int64
	apartNano int64          // until then it reaches no other group
	committed *slotmap.State // the latest that a leader was seen with
}

// site is a node as other groups and clients see it. It is the server's command.Cluster and groups.Network.
type site struct {
	*node
	command.Cluster // the node's process
	address         string
	idle            []*session.Direct

	// What makes a real server step its groups.
	dueNano int64
	durable journal.LSN
	served  bool
}

// mail is a message between groups.
type mail struct {
	Kind string
	Move slotmap.Move
	Seal *struct{}

	from    *site
	to      string
	text    []byte
	dueNano int64
}

const graceMilli = 10_000

func newFleet(t *testing.T, seed uint64) *fleet {
	cryptotest.SetGlobalRandom(t, seed)
	f := &fleet{t: t, seed: seed, rnd: rand.New(rand.NewPCG(seed, 2)), sites: map[string]*site{}}
	t.Cleanup(func() {
		for _, g := range f.all() {
			g.stop()
		}
	})
	return f
}

func (f *fleet) nowMilli() int64 { return startMilli + f.realNano/1e6 }

// add starts a group. All but the first have cluster-join.
func (f *fleet) add(nodes int, skewMilli int64) *group {
	f.founded++
	g := &group{f: f, name: "g" + strconv.Itoa(f.founded) + ".", skewMilli: skewMilli}
	for _, other := range f.groups {
		g.join = append(g.join, other.nodes[0].site.address)
	}
	g.found(nodes, vfstest.NewMem())
	g.id = slotmap.ID(g.consensus)
	if len(f.groups) == 1 {
		f.groups[0].foundWith = append(slices.Clone(g.join), g.nodes[0].site.address)
	}
	f.groups = append(f.groups, g)
	return g
}

func (f *fleet) all() []*group { return slices.Concat(f.groups, f.drills) }

// nameAll gives the groups a cluster-join with all their nodes.
func nameAll(groups ...*group) {
	var join []string
	for _, g := range groups {
		for _, n := range g.nodes {
			join = append(join, n.site.address)
		}
	}
	for _, g := range groups {
		g.join = slices.Clone(join)
	}
}

// drill starts a backup that was restored with --drill, at new addresses.
func (f *fleet) drill(nodes int, backup *vfstest.Mem) *group {
	g := &group{f: f, name: "drill" + strconv.Itoa(len(f.drills)) + "."}
	g.foundFrom(nodes, backup, datadir.Restored{Drill: true})
	f.drills = append(f.drills, g)
	return g
}

// empty starts the group again without any data.
func (g *group) empty() {
	g.note(" has lost its data")
	g.stop()
	g.found(len(g.nodes), vfstest.NewMem())
	g.emptied = true
}

// found starts a new raft cluster, whose first node has this disk.
func (g *group) found(nodes int, mem *vfstest.Mem) {
	f := g.f
	g.consensus, g.committed, g.emptied = f.rnd.Uint64(), nil, false
	g.cluster = &cluster{
		t: f.t, seed: f.seed, rnd: f.rnd, realNano: f.realNano, salt: f.rnd.Uint64(), group: g, onDisk: f.onDisk, audited: f.audited,
		cut: map[[2]uint64]bool{}, records: map[journal.LSN]string{}, tunables: session.Tunables{GraceMilli: graceMilli},
	}
	for i := range nodes {
		n := &node{c: g.cluster, id: uint64(i + 1), mem: mem, source: clock.NewManual(f.nowMilli() + g.skewMilli)}
		n.site = &site{node: n, address: fmt.Sprintf("%s%d:6379", g.name, n.id)}
		g.nodes, f.sites[n.site.address], mem = append(g.nodes, n), n.site, vfstest.NewMem()
	}
	for _, n := range g.nodes {
		n.start()
	}
}

// remove stops a group for ever.
func (f *fleet) remove(g *group) {
	g.stop()
	f.groups = slices.DeleteFunc(f.groups, func(other *group) bool { return other == g })
}

// backUp returns a copy of what the group has committed, or nil if it has no leader that is at rest.
func (g *group) backUp() *vfstest.Mem {
	if s := g.server(); s != nil && s.eng.Durable() == s.eng.Last() {
		return s.mem.Kill()
	}
	return nil
}

// restore stops the group, and founds it again with a backup.
func (g *group) restore(backup *vfstest.Mem) {
	g.note(" is restored")
	g.stop()
	g.foundFrom(len(g.nodes), backup, datadir.Restored{})
}

// foundFrom starts the group on a backup. An empty note is that of an RDB file, and must count as a restore too.
func (g *group) foundFrom(nodes int, backup *vfstest.Mem, note datadir.Restored) {
	mem, source := backup.Kill(), clock.NewManual(g.f.nowMilli()+g.skewMilli)
	o := engine.Options{FS: mem, Dir: dataDir, Shards: 4, Databases: databases, Clock: clock.New(source, nil), Inline: true}
	_ = mem.Remove(dataDir + "/" + datadir.TermsName) // a real node would get a new id, and so ignore this file
	if err := errors.Join(engine.LeaveCluster(o), note.Write(mem, dataDir)); err != nil {
		g.f.fail("the backup is of no use: %v", err)
	}
	g.found(nodes, mem)
}

// server returns the node that serves, or nil.
func (g *group) server() *site {
	if n := g.leader(); n != nil && n.thawNano == 0 && n.Role().Serving {
		return n.site
	}
	return nil
}

// holds tells whether the group was last seen to serve the slot.
func (g *group) holds(slot int) bool {
	return g.committed != nil && !g.committed.Restored && g.committed.Runs.At(slot).Held
}

func (s *site) attach(o *server.Options) {
	s.idle, s.dueNano = nil, 0
	s.Cluster = s.process
	o.Cluster, o.Network, o.TinyMoves = s, s, true
	o.Logf = func(level loglevel.Level, format string, args ...any) {
		if f := s.c.group.f; level == loglevel.Warning {
			f.warnings = append(f.warnings, fmt.Sprintf(format, args...))
		}
		s.c.note("%d: %s", s.id, fmt.Sprintf(format, args...))
	}
}

func (s *site) Role() command.Role {
	r := s.node.Role()
	r.Slots, r.Joins, r.Consensus = true, s.eng == nil || s.Join().Waits(s.eng.Store.HasKeys), s.c.group.consensus
	return r
}

func (s *site) View() command.ClusterView {
	g := s.eng.Group()
	v := command.ClusterView{Role: s.Role(), ID: s.c.group.consensus, TimeoutMilli: int(10 * tickNano / 1e6), Self: s.id, Leader: g.Leader(), Term: g.Term()}
	for _, n := range s.c.nodes {
		address := n.site.address
		v.Nodes = append(v.Nodes, command.ClusterNode{ID: n.id, Host: address[:len(address)-len(":6379")], Port: 6379, Bus: address, Voter: true, Up: true})
	}
	return v
}

func (s *site) Unreachable(string) error     { return nil }
func (s *site) Obstacle() error              { return nil }
func (s *site) Settings() map[string]string  { return nil }
func (s *site) Passwords() *acl.Digests      { return nil }
func (s *site) HearPasswords([]*acl.Digests) {}

func (s *site) Join() slotmap.Join {
	g := s.c.group
	if g.committed != nil && g.committed.Joined() {
		g.foundWith = nil
	}
	join := g.join
	if join == nil {
		join = g.foundWith
	}
	return slotmap.Join{Named: join, Seeds: slices.DeleteFunc(slices.Clone(join), func(bus string) bool { return strings.HasPrefix(bus, g.name) })}
}

func (s *site) Post(bus string, text []byte) {
	f, m := s.c.group.f, &mail{from: s, to: bus, text: text}
	head, _, _ := bytes.Cut(text[1:], []byte{'\n'})
	if err := json.Unmarshal(head, m); err != nil {
		f.fail("%q: %v", head, err)
	}
	if f.watch != nil {
		f.watch(m)
	}
	if f.stormy {
		switch what := f.rnd.IntN(100); {
		case what < 2:
			return
		case what < 5:
			m.dueNano = f.realNano + f.rnd.Int64N(tickNano)
		case what < 6:
			m.dueNano = f.realNano + f.rnd.Int64N(30*tickNano)
		case what < 12:
			double := *m
			double.dueNano = f.realNano + f.rnd.Int64N(tickNano<<f.rnd.IntN(8))
			f.mails = append(f.mails, &double)
		}
	}
	f.mails = append(f.mails, m)
}

// carry delivers the mails that are due.
func (f *fleet) carry() {
	f.mails = slices.DeleteFunc(f.mails, func(m *mail) bool {
		to := f.sites[m.to]
		if to == nil {
			return true
		}
		if m.dueNano > f.realNano || to.thawNano > 0 && to.eng != nil || f.withhold != nil && f.withhold(m) {
			return false
		}
		if a, b := m.from.c.group, to.c.group; a == b && !a.cut[[2]uint64{m.from.id, to.id}] || a != b && max(a.apartNano, b.apartNano) <= f.realNano {
			to.receive(m)
		}
		return true
	})
}

func (s *site) receive(m *mail) {
	if s.eng != nil {
		s.srv.ReceiveFromGroup(m.text)
		s.dueNano = 0
	}
}

// step steps the node's groups if a real server would.
func (s *site) step() {
	durable, served := s.eng.Durable(), s.node.Role().Serving
	if s.c.realNano >= s.dueNano || served != s.served || served && durable != s.durable {
		s.dueNano, s.durable, s.served = s.c.realNano+int64(s.srv.StepGroups()), durable, served
		s.check()
	}
}

// round lets some time pass, and every process do what is due.
func (f *fleet) round(milli int64) {
	f.realNano += milli * 1e6
	for _, g := range f.all() {
		g.pass(milli)
	}
	f.carry()
	for _, g := range f.all() {
		for _, n := range g.nodes {
			if n.check(); n.eng != nil && !n.noClock && f.realNano-n.tickNano >= tickNano {
				n.tick()
			}
			if n.eng != nil && n.thawNano == 0 {
				n.site.step()
			}
		}
		if !f.stormy {
			g.flush()
		}
		for range 2 * len(g.letters) {
			g.post()
		}
	}
	f.checkOwners()
}

// checkOwners checks that no slot is served by two groups (I16).
func (f *fleet) checkOwners() {
	var serving []*shard.Ownership
	for _, g := range f.groups {
		n := g.leader()
		if n == nil || !n.Role().Serving {
			continue
		}
		if g.emptied && n.srv.Unserving() == nil {
			g.fail("it serves without its data")
		}
		if o := n.eng.Store.Ownership(); o != nil && uint64(o.State.Consensus) == g.consensus {
			if o.LSN <= n.eng.Durable() {
				g.committed = o.State
			}
			if !o.Doubted {
				serving = append(serving, o)
			}
		}
	}
	if slices.Equal(serving, f.serving) {
		return
	}
	f.serving = serving
	var held []slotmap.Range
	for _, o := range serving {
		held = append(held, o.State.Runs.Held()...)
	}
	slices.SortFunc(held, func(a, b slotmap.Range) int { return a.First - b.First })
	for i := 1; i < len(held); i++ {
		if held[i].Overlaps(held[i-1]) {
			f.noteMaps()
			f.fail("two groups serve slot %d", held[i].First)
		}
	}
}

func (f *fleet) noteMaps() {
	for _, g := range f.groups {
		if n := g.leader(); n == nil || n.eng.Store.Ownership() == nil {
			g.note(" has no leader, or no map")
		} else {
			s := n.eng.Store.Ownership().State
			g.note(" is %v: restored %t, import %v, given %v, %d hidden keys, runs %+v", g.id, s.Restored, s.Import, s.Given, n.eng.Store.HiddenKeys(), s.Runs)
		}
	}
}

// exchange is some requests on their way, and their replies.
type exchange struct {
	to        *site
	eng       *engine.Engine // of the process that has the connection
	session   *session.Direct
	requests  int
	out       string
	askedNano int64
	tMilli    int64 // the greatest T that the node was seen with meanwhile
}

// send returns nil if the node takes no requests now.
func (s *site) send(requests ...[]string) *exchange {
	if s.eng == nil || s.thawNano > 0 {
		return nil
	}
	x := &exchange{to: s, eng: s.eng, requests: len(requests), askedNano: s.c.realNano, tMilli: s.eng.Clock.NowMilli()}
	if last := len(s.idle) - 1; last >= 0 {
		x.session, s.idle = s.idle[last], s.idle[:last]
	} else {
		x.session = s.srv.NewSession()
	}
	text := ""
	for _, args := range requests {
		text += wire(args)
	}
	_ = x.session.Feed([]byte(text)) // poll sees a closed connection
	if requests[0][0] == "CLUSTER" {
		s.dueNano = 0
	}
	return x
}

// poll returns the replies when they are all there. If the connection has broken, over is true without them.
func (x *exchange) poll() (replies []string, over bool) {
	s := x.to
	if s.eng != x.eng {
		return nil, true
	}
	if s.thawNano > 0 {
		return nil, false
	}
	if x.session.Closed() || x.session.Commit() != nil {
		x.hangUp()
		s.check()
		return nil, true
	}
	x.out, x.tMilli = x.out+string(x.session.Output()), max(x.tMilli, s.eng.Clock.NowMilli())
	for rest := x.out; rest != ""; {
		var reply string
		reply, rest = cut(rest)
		replies = append(replies, reply)
	}
	if len(replies) < x.requests {
		return nil, false
	}
	s.idle = append(s.idle, x.session)
	return replies, true
}

func (x *exchange) hangUp() {
	if x.to.eng == x.eng {
		x.session.Close()
	}
}

// report asks the group's leader for CLUSTER GROUPS. It returns nil if there is no answer at once.
func (g *group) report() *slotmap.Report {
	s := g.server()
	if s == nil {
		return nil
	}
	due := s.dueNano
	x := s.send([]string{"CLUSTER", "GROUPS"})
	s.dueNano = due
	replies, over := x.poll()
	if !over {
		x.hangUp()
	}
	if replies == nil {
		return nil
	}
	r := &slotmap.Report{}
	if err := json.Unmarshal([]byte(textOf(replies[0])), r); err != nil {
		g.fail("CLUSTER GROUPS: %q: %v", replies[0], err)
	}
	return r
}

// unrest returns what is still to happen in the fleet, or "".
func (f *fleet) unrest() string {
	var states []*slotmap.State
	for _, g := range f.groups {
		r := g.report()
		switch {
		case r == nil || !r.Leads || r.Joining || !g.leader().allVote():
			return g.name + " lacks a leader or a member, or has not joined"
		case r.Sending != nil || r.State.Import != nil || r.State.Given != nil:
			return g.name + " takes part in a move"
		case r.Leftovers > 0 || len(r.Problems) > 0 || uint64(r.State.Consensus) != g.consensus:
			return fmt.Sprintf("%s has %d leftovers, and problems %q", g.name, r.Leftovers, r.Problems)
		case len(r.State.Others()) != len(f.groups)-1:
			return g.name + " knows other groups than there are"
		}
		states = append(states, r.State)
	}
	found := slotmap.Check(states)
	if len(found.Problems) > 0 {
		return found.Problems[0]
	}
	for i, s := range states {
		if !slices.Equal(unheld(s.Runs), unheld(found.Merged.Runs)) {
			return f.groups[i].name + " has an old map"
		}
	}
	return ""
}

func unheld(runs slotmap.Runs) slotmap.Runs {
	return runs.Edit(slotmap.All, func(r slotmap.Run) slotmap.Run { r.Held = false; return r })
}

func moveOrder(slots slotmap.Range, to *group) []string {
	return []string{"CLUSTER", "MOVESLOTS", strconv.Itoa(slots.First), strconv.Itoa(slots.Last), to.id.String()}
}

func takeOrder(slots slotmap.Range) []string {
	return []string{"CLUSTER", "TAKESLOTS", strconv.Itoa(slots.First), strconv.Itoa(slots.Last)}
}
