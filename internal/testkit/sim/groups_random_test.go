//go:build integration

package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/base/quarantine"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/tool"
)

// storm is a random run of a fleet: clients, operators, and all that fails.
type storm struct {
	*crowd
	most     int  // groups
	restores bool // groups also lose all their data
	namesAll bool // cluster-join names all groups. Otherwise it names the earlier ones
	happened map[string]int

	orders  [3]*errand
	leaving *group       // it is drained, and then forgotten
	dead    []slotmap.ID // they were destroyed, and must be forgotten
	backups map[*group]*groupBackup
	takes   []*taking

	moves  map[slotmap.MoveID]*progress
	moving slotmap.Range // the latest
	strike []func()      // failures for the end of this round
}

// errand is an order on its way.
type errand struct {
	*exchange
	args []string
	done func() // nil, or called after OK
}

type groupBackup struct {
	mem    *vfstest.Mem
	state  *slotmap.State
	floors []int // of the things
}

// taking is a TAKESLOTS that may still take effect. The slots then have at least this epoch.
type taking struct {
	slotmap.Run
	by *group
}

// progress is the furthest step of a move that its messages have shown.
type progress struct {
	slotmap.Move
	step int
}

var moveSteps = []string{"begin", "have", "seal", "ready", "given"}

// TestRandomGroups moves slots between groups that fail in every way, while clients use them. No slot is served by two
// groups, nothing that a client was told gets lost, and in the end everything is at rest.
func TestRandomGroups(t *testing.T) {
	all, happened := seedsOr(t, ordinaryNodeSeeds*2/5), map[string]int{}
	for _, seed := range all {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { runStorm(t, seed, 2+int(seed%3), happened) })
	}
	for _, what := range slices.Sorted(maps.Keys(happened)) {
		t.Logf("%7d %s", happened[what], what)
	}
	if len(all) < 8 || t.Failed() {
		return
	}
	for _, what := range []string{
		"moves that end after begin", "moves that end after have", "moves that end after seal", "moves that end after ready", "moves that end after given",
		"groups that join", "groups that leave", "restores", "lost ranges that are taken", "scans", "emptied groups", "drills",
	} {
		if happened[what] == 0 {
			t.Errorf("the runs had no %s", what)
		}
	}
}

// runStorm begins with so many groups. One more may join.
func runStorm(t *testing.T, seed uint64, groups int, happened map[string]int) {
	f := newFleet(t, seed)
	f.onDisk, f.audited = seed%4 < 2, seed%4 == 1
	s := &storm{
		crowd: newCrowd(f, 12), most: min(groups+1, slotmap.MaxGroups), restores: seed%2 == 0, namesAll: seed%8 < 5, happened: happened,
		backups: map[*group]*groupBackup{}, moves: map[slotmap.MoveID]*progress{},
	}
	f.watch = s.sawMail
	for range groups {
		s.grow()
	}
	f.stormy = true
	for range 300 { // nodes and the network also fail while the cluster is founded
		s.turn()
		if g := s.anyGroup(); s.rnd.IntN(40) == 0 {
			s.hit(g, g.leader())
		}
	}
	s.calmDown()
	for range 6 {
		s.visitAll(true)
	}
	f.stormy = true
	for end := f.realNano + 600*tickNano; f.realNano < end; {
		s.turn()
		s.work()
		s.operate()
		s.misfortune()
	}
	s.calmDown()
	s.visitAll(false)
	s.checkFiles()

	given := 0
	for _, p := range s.moves {
		happened["moves that end after "+moveSteps[p.step]]++
		given += p.step / (len(moveSteps) - 1)
	}
	happened["replies"] += s.replies
	happened["redirects"] += s.redirects
	happened["scans"] += s.scans
	if len(s.moves) == 0 || s.redirects == 0 {
		f.fail("nothing has happened")
	}
	f.note("%d moves, %d of them decided, %d replies", len(s.moves), given, s.replies)
	total.seeds.Add(1)
	total.run.Add(int64(s.replies))
}

// grow starts a group. The clock of one in six is too far off for moves.
func (s *storm) grow() {
	skewMilli := s.rnd.Int64N(200) - 100
	if len(s.groups) > 1 && s.rnd.IntN(6) == 0 {
		skewMilli = 400 - 800*s.rnd.Int64N(2)
	}
	nodes := 1 + 2*s.rnd.IntN(2)
	if len(s.groups) > 8 {
		nodes = 1
	}
	s.add(nodes, skewMilli)
	if s.namesAll {
		nameAll(s.groups...)
	}
}

func (s *storm) anyGroup() *group { return s.groups[s.rnd.IntN(len(s.groups))] }

// turn is a round in which all replies are read.
func (s *storm) turn() {
	s.round(s.rnd.Int64N(20))
	s.noticeTakes()
	s.listen()
	for i, e := range s.orders {
		if e != nil && s.heard(e) {
			s.orders[i] = nil
		}
	}
}

// work lets some clients ask, most of all about the slots that move.
func (s *storm) work() {
	for range 3 {
		if t := s.things[s.rnd.IntN(len(s.things))]; s.moving.Has(t.slot) || s.rnd.IntN(6) == 0 {
			s.use(t, s.rnd.IntN(3) > 0)
		}
	}
	if s.rnd.IntN(3) == 0 {
		s.scanOn()
	}
}

// visitAll gets one reply for each thing.
func (s *storm) visitAll(writes bool) {
	before := map[*thing]int{}
	for _, t := range s.things {
		before[t] = len(t.history)
	}
	for start := s.realNano; len(before) > 0; s.turn() {
		for _, t := range s.things {
			if n, waits := before[t]; waits && t.floor >= n {
				delete(before, t)
			} else if waits && s.realNano-start > 100*tickNano {
				s.noteMaps()
				s.fail("nobody serves slot %d", t.slot)
			} else if waits {
				s.use(t, writes)
			}
		}
	}
}

// sawMail follows the moves. A step is short, so it also aims failures at the moment of one.
func (s *storm) sawMail(m *mail) {
	step := slices.Index(moveSteps, m.Kind)
	if m.Seal != nil {
		step = slices.Index(moveSteps, "seal")
	}
	if step < 0 {
		return
	}
	p := s.moves[m.Move.ID]
	switch {
	case p == nil:
		p = &progress{Move: m.Move}
		s.moves[m.Move.ID], s.moving = p, m.Move.Slots
	case p.Move != m.Move:
		s.fail("moves %v and %v have the same id", p.Move, m.Move)
	case step <= p.step:
		return
	}
	p.step = step
	s.note("%s: %s of slots %v, move %d.%d", m.from.address, moveSteps[step], p.Slots, p.ID.Term, p.ID.Count)
	if s.stormy && s.rnd.IntN(12) == 0 {
		for _, g := range s.groups {
			if (g.id == p.ID.From || g.id == p.To) && s.rnd.IntN(3) > 0 {
				s.strike = append(s.strike, func() { s.hit(g, g.leader()) })
			}
		}
	}
}

// hit makes a node or its group fail.
func (s *storm) hit(g *group, n *node) {
	if n == nil || n.eng == nil {
		return
	}
	switch s.rnd.IntN(11) {
	case 0, 1:
		g.note("%d: the machine stops soon", n.id)
		n.fs.HaltAfter(s.rnd.IntN(6))
	case 2:
		g.note(" is down")
		g.stop()
	case 3, 4:
		g.note("%d: the process stands still", n.id)
		n.thawNano = s.realNano + s.rnd.Int64N(40*tickNano)
	case 5:
		g.partition()
	case 6:
		g.note(" reaches no other group")
		g.apartNano = s.realNano + s.rnd.Int64N(50*tickNano)
	case 7:
		if l := g.server(); l != nil && l.eng.Durable() == l.eng.Last() && len(g.nodes) > 1 {
			g.note("%d: hands over", l.id)
			l.eng.Group().HandOver(l.id%nodesAtFirst + 1)
		}
	case 8:
		s.backUp(g)
	case 9:
		if s.rnd.IntN(2) == 0 {
			s.restore(g)
		}
	case 10:
		if !s.audited { // there a part of a transaction may be refused
			g.note("%d: the disk is full", n.id)
			n.fs.Full(true)
		}
	}
}

func (s *storm) misfortune() {
	for _, f := range s.strike {
		f()
	}
	s.strike = nil
	for _, g := range s.groups {
		n := g.nodes[s.rnd.IntN(len(g.nodes))]
		switch what := s.rnd.IntN(2000); {
		case what < 60 && n.eng == nil:
			n.restart()
		case what < 5 && g.emptied:
			s.restore(g)
		case n.eng == nil || n.thawNano > 0:
		case what < 70:
			_, _ = n.eng.Snapshots.Start(causeFor(s.onDisk, n.eng)) // one may be running
		case what < 80:
			clear(g.cut)
			n.fs.Full(false)
		case what < 81:
			s.hit(g, n)
		case what < 84:
			s.backUp(g)
		case what < 180 && s.onDisk:
			stepMover(n.eng, 1+s.rnd.IntN(6), true)
		}
	}
	switch g := s.anyGroup(); s.rnd.IntN(12_000) {
	case 0, 1, 2, 3:
		if len(s.groups)+len(s.dead) < s.most && !s.hasEmptied() {
			s.grow()
			s.happened["groups that join"]++
		}
	case 4, 5, 6, 7:
		if s.leaving == nil && s.mayLose(g) {
			g.note(" is to leave")
			s.leaving = g
		}
	case 8, 9:
		s.restore(g)
	case 10:
		s.restore(s.groups...)
	case 11:
		if s.restores && s.leaving == nil && s.mayLose(g) {
			g.note(" is destroyed")
			s.remove(g)
			s.dead = append(s.dead, g.id)
			s.rollBack(nil)
			s.happened["groups that are destroyed"]++
		}
	case 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23:
		if s.namesAll && s.leaving == nil && !s.hasEmptied() && s.mayRestore(g) && s.allKnowAll() {
			g.empty()
			s.rollBack(s.backups[g])
			s.happened["emptied groups"]++
		}
	case 24, 25, 26, 27:
		if b := s.backups[g]; b != nil && len(s.drills) < 2 { // with the settings of the real group, while that is cut off
			s.drill(1, b.mem).join = g.join
			g.apartNano = s.realNano + 80*tickNano
			s.happened["drills"]++
		}
	}
}

func (s *storm) hasEmptied() bool {
	return slices.ContainsFunc(s.groups, func(g *group) bool { return g.emptied })
}

func (s *storm) allKnowAll() bool {
	return !slices.ContainsFunc(s.groups, func(g *group) bool { return !s.knowsAll(g.committed) })
}

func (s *storm) mayRestore(g *group) bool {
	return s.backups[g] != nil && s.knowsAll(s.backups[g].state) && g != s.leaving
}

// restart starts a node again after its process was killed, or its power was cut.
func (n *node) restart() {
	if n.c.rnd.IntN(2) == 0 {
		n.mem = n.mem.Kill()
	} else {
		n.mem = n.mem.Crash(n.c.rnd.Uint64())
	}
	n.c.note("%d: back", n.id)
	n.thawNano = 0
	n.start()
}

// mayLose tells whether enough groups stay without g, which know each other.
func (s *storm) mayLose(g *group) bool {
	return len(s.groups) > 2 && s.allKnowAll() &&
		slices.ContainsFunc(s.groups, func(other *group) bool { return other != g && max(other.skewMilli, -other.skewMilli) < 250 })
}

func (s *storm) knowsAll(state *slotmap.State) bool {
	return state != nil && !slices.ContainsFunc(s.groups, func(g *group) bool { return state.Group(g.id) == nil })
}

func (s *storm) backUp(g *group) {
	if !s.restores || g.server() == nil {
		return
	}
	o := g.server().eng.Store.Ownership()
	if o == nil || o.Doubted || uint64(o.State.Consensus) != g.consensus {
		return
	}
	if mem := g.backUp(); mem != nil {
		g.note(" makes a backup")
		b := &groupBackup{mem: mem, state: o.State}
		for _, t := range s.things {
			b.floors = append(b.floors, t.floor)
		}
		s.backups[g] = b
	}
}

// restore restores groups from their last backups. Groups cannot wait for one of which none of them knows, so these
// backups must be from after the last join.
func (s *storm) restore(groups ...*group) {
	if slices.ContainsFunc(groups, func(g *group) bool { return !s.mayRestore(g) }) {
		return
	}
	for _, g := range groups {
		g.restore(s.backups[g].mem)
	}
	for _, g := range groups {
		s.rollBack(s.backups[g])
	}
	s.happened["restores"]++
	if len(groups) > 1 {
		s.happened["restores of all groups"]++
	}
}

// rollBack allows the slots that no running group holds to lose writes, but not those that are in the backup.
func (s *storm) rollBack(b *groupBackup) {
	for i, t := range s.things {
		switch {
		case slices.ContainsFunc(s.groups, func(g *group) bool { return g.holds(t.slot) }):
		case b != nil && b.state.Runs.At(t.slot).Held:
			t.shake(b.floors[i])
		default:
			t.shake(0)
		}
	}
}

// noticeTakes allows any contents in slots that an operator has asked for, once they are taken.
func (s *storm) noticeTakes() {
	s.takes = slices.DeleteFunc(s.takes, func(k *taking) bool {
		n := k.by.leader()
		if n == nil || n.eng.Store.Ownership() == nil {
			return false
		}
		if r := n.eng.Store.Ownership().State.Runs.At(k.First); !r.Held || r.Epoch < k.Epoch {
			return false
		}
		for _, t := range s.things {
			if k.Has(t.slot) {
				t.shake(t.floor)
				t.history = append(t.history, anything)
			}
		}
		s.happened["lost ranges that are taken"]++
		return true
	})
}

// give sends an order to the leader of g, unless the operator with this number waits for a reply.
func (s *storm) give(operator int, g *group, args []string, done func()) bool {
	if s.orders[operator] != nil || g.server() == nil {
		return false
	}
	g.note(" is asked %s", args[1:])
	s.orders[operator] = &errand{g.server().send(args), args, done}
	return true
}

func (s *storm) heard(e *errand) bool {
	replies, over := e.poll()
	switch {
	case replies == nil:
		return over
	case replies[0][0] != '-':
		if s.happened[e.args[1]+" done"]++; e.done != nil {
			e.done()
		}
	case e.args[0] == "FUNCTION": // repair tries again to end the quarantine
	case !strings.HasPrefix(replies[0], "-MOVEFAILED ") && !strings.HasPrefix(replies[0], "-ERR "):
		s.fail("%s: %q", e.args, replies[0])
	case strings.Contains(replies[0], "checksum") || strings.Contains(replies[0], "cannot be applied") || strings.Contains(replies[0], "flushed"):
		s.fail("the copy has gone wrong: %q", replies[0])
	default:
		s.happened[e.args[1]+" failed"]++
	}
	s.note("%s: %q", e.args[1:], replies[0])
	return true
}

// operate is two operators who move slots, and one who repairs.
func (s *storm) operate() {
	switch from, to, what := s.anyGroup(), s.anyGroup(), s.rnd.IntN(200); {
	case what < 2:
		s.repair()
	case from == to || from.committed == nil || to == s.leaving:
	case what < 3 && !s.restores: // this must be refused
		s.give(2, to, takeOrder(s.moving), func() { s.fail("%s has taken slots that were not lost", to.name) })
	case what < 40:
		held := from.committed.Runs.Held()
		if len(held) == 0 {
			if from == s.leaving {
				s.dismiss()
			}
			return
		}
		slots := held[s.rnd.IntN(len(held))]
		if from != s.leaving && s.rnd.IntN(2) == 0 {
			slots.First += s.rnd.IntN(slots.Count())
		}
		s.give(what%2, from, moveOrder(slots, to), nil)
	}
}

// dismiss asks the group that leaves to forget itself.
func (s *storm) dismiss() {
	g := s.leaving
	s.give(0, g, []string{"CLUSTER", "FORGETGROUP", g.id.String()}, func() {
		s.remove(g)
		s.leaving, s.dead = nil, append(s.dead, g.id) // the group that knows of it may be restored
		s.happened["groups that leave"]++
	})
}

func (s *storm) isKnown(g *group) bool {
	return slices.ContainsFunc(s.groups, func(other *group) bool { return other.committed != nil && other.committed.Group(g.id) != nil })
}

// repair forgets the groups that are no more, and takes the slots that Check reports as lost. Like hapax cluster, it
// ignores a new group that has not joined yet, because that group may be unable to join until the repair is done.
func (s *storm) repair() {
	var states []*slotmap.State
	for _, g := range s.groups {
		switch r := g.report(); {
		case r != nil && !r.Joining:
			states = append(states, r.State)
		case r == nil || g.emptied || s.isKnown(g):
			return
		}
	}
	if len(states) == 0 {
		return
	}
	for _, g := range s.groups {
		if n := g.server(); n != nil && n.eng.Store.Quarantined() {
			s.give(0, g, []string{"FUNCTION", "DELETE", quarantine.Marker}, nil)
		}
	}
	found, g := slotmap.Check(states), s.anyGroup()
	for _, missing := range found.Missing {
		if slices.Contains(s.dead, missing.ID) && s.restores {
			s.give(2, g, []string{"CLUSTER", "FORGETGROUP", missing.ID.String(), "LOSESLOTS"}, nil)
		}
	}
	if len(found.Lost) > 0 && s.restores {
		lost := found.Lost[s.rnd.IntN(len(found.Lost))]
		if lost.Epoch += 2; s.give(2, g, takeOrder(lost.Range), nil) {
			s.takes = append(s.takes, &taking{lost, g})
		}
	}
}

// calmDown repairs everything, and waits until the fleet is at rest.
func (s *storm) calmDown() {
	s.note("all is calm")
	s.stormy = false
	for _, g := range s.groups {
		if g.emptied {
			s.restore(g)
		}
		clear(g.cut)
		g.apartNano = 0
		for _, n := range g.nodes {
			if n.check(); n.eng == nil {
				n.restart()
			}
			n.fs.Clear()
			n.fs.Full(false)
			n.thawNano = 0
		}
	}
	why := ""
	for range 300 {
		for range 30 {
			s.turn()
		}
		if g := s.leaving; g != nil && g.committed != nil && g.committed.Group(g.id).Gone {
			s.dismiss()
		}
		if why = s.unrest(); why == "" && s.orders == [3]*errand{} {
			return
		}
		s.repair()
	}
	s.noteMaps()
	s.fail("the fleet does not come to rest: %s", why)
}

// checkFiles stops all nodes, and runs hapax check on their files.
func (s *storm) checkFiles() {
	for _, g := range s.groups {
		for _, n := range g.nodes {
			n.stop()
			files := filesOf(n.mem.Kill())
			if s.audited {
				files.Audit = auditFile
			}
			var text strings.Builder
			report, err := tool.Check(files)
			if err == nil && !report.Good() {
				_ = report.WriteText(&text) // writing to a strings.Builder cannot fail
				err = fmt.Errorf("\n%s", text.String())
			}
			if err != nil {
				g.fail("check of node %d: %v", n.id, err)
			}
		}
	}
}
