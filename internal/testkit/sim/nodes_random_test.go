package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/server"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/testkit/testkeys"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/tool"
)

// caller is a client of one node. It has at most one request on its way.
type caller struct {
	n       *node
	session *session.Direct
	asked   *question
}

// question is a request and what was known when it was sent.
type question struct {
	kind     string
	key      string
	least    int        // INCR, GET: the value must be at least this
	realNano int64      // when it was sent
	op       *operation // if porcupine judges the reply
}

// span is the time in which a request ran.
type span struct{ askedNano, answeredNano int64 }

// promises are what clients rely on. They hold whatever fails.
type promises struct {
	counters map[string]int    // the greatest value that any client has seen
	given    map[string]bool   // INCR: values that clients got
	acquired map[string]bool   // IDEM: the operation has an owner, or may have one
	firsts   map[string][]span // ONCE: the requests that came first
	replies  int

	seen   *Recorder    // for porcupine
	open   []*operation // requests without a reply so far
	moment int64        // counts their requests and replies
}

func newPromises() *promises {
	return &promises{counters: map[string]int{}, given: map[string]bool{}, acquired: map[string]bool{}, firsts: map[string][]span{}, seen: NewRecorder()}
}

// begin notes a request for porcupine, and end its reply.
func (p *promises) begin(args []string) *operation {
	p.moment++
	o := &operation{args: args, from: p.moment, till: endless}
	p.open = append(p.open, o)
	return o
}

func (p *promises) end(o *operation, reply string) {
	p.moment++
	p.open = slices.DeleteFunc(p.open, func(other *operation) bool { return other == o })
	if o.reply, o.till = reply, p.moment; !refused(reply) {
		p.replies++
		p.seen.add(*o)
	}
}

func (p *promises) linearizable() bool {
	for _, o := range p.open {
		p.seen.add(*o)
	}
	return p.seen.Linearizable()
}

const onceMilli = 2000

// ask sends a request to a node, which leads or not.
func (c *cluster) ask(p *promises) {
	n := c.nodes[c.rnd.IntN(len(c.nodes))]
	if n.eng == nil || n.thawNano > 0 {
		return
	}
	caller := n.clients[c.rnd.IntN(len(n.clients))]
	if caller.asked != nil {
		return
	}
	if caller.session.Closed() { // a former leader does this after READONLY
		caller.connect()
	}
	key := strconv.Itoa(c.rnd.IntN(4))
	q := &question{key: key, realNano: c.realNano}
	text := ""
	switch c.rnd.IntN(9) {
	case 5, 6, 7, 8:
		args := linearCommand(c.rnd, 0)
		if c.rnd.IntN(3) == 0 {
			args = p.seen.dedupCommand(c.rnd)
		}
		if c.onDisk && c.rnd.IntN(2) == 0 {
			first := int(c.seed%uint64(testkeys.AllForms)) * testkeys.Twins
			args = p.seen.longKeyCommand(first+c.rnd.IntN(2*testkeys.Twins), longKeyStep(c.rnd.IntN(21)/10))
		}
		q.op, text = p.begin(args), strings.Join(withLongKey(args), " ")
	case 0, 1:
		q.kind, q.least, text = "INCR", p.counters[key]+1, "INCR n"+key
	case 2:
		q.kind, q.least, text = "GET", p.counters[key], "GET n"+key
	case 3:
		q.key = strconv.Itoa(c.rnd.IntN(200))
		if q.kind = "IDEM"; p.acquired[q.key] {
			q.least = 1
		}
		text = fmt.Sprintf("IDEM op%s BEGIN digest owner%d 100000000", q.key, c.rnd.Uint64())
	default:
		q.kind, text = "ONCE", fmt.Sprintf("ONCE once%s %d", key, onceMilli)
	}
	caller.asked = q
	if err := caller.session.Feed([]byte(text + "\r\n")); err != nil {
		c.fail("%s: %v", text, err)
	}
	if n.Role().Serving && c.rnd.IntN(200) == 0 {
		c.note("%d: the process stands still between a command and its commit", n.id)
		n.thawNano = c.realNano + c.rnd.Int64N(40*tickNano)
	}
	n.answers(p)
}

// answers reads the replies that have left this node.
func (n *node) answers(p *promises) {
	if n.eng == nil || n.thawNano > 0 {
		return
	}
	for _, caller := range n.clients {
		if caller.asked == nil {
			continue
		}
		if err := caller.session.Commit(); err != nil {
			n.check()
			return
		}
		out := string(caller.session.Output())
		if out == "" {
			continue
		}
		q := caller.asked
		caller.asked = nil
		if q.op != nil {
			p.end(q.op, out)
			continue
		}
		p.replies++
		if wrong := p.judge(n.c, q, strings.ReplaceAll(strings.TrimSpace(out), "\r\n", " ")); wrong != "" {
			n.c.fail("node %d: %s of key %s, asked at %d ms: %s", n.id, q.kind, q.key, q.realNano/1e6, wrong)
		}
	}
}

// judge returns what is wrong with a reply, or "".
func (p *promises) judge(c *cluster, q *question, reply string) string {
	if code, _, _ := strings.Cut(reply, " "); slices.Contains([]string{"-READONLY", "-MASTERDOWN", "-LOADING", "-MISCONF"}, code) {
		p.replies--
		return ""
	}
	fields := strings.Fields(reply)
	value, _ := strconv.Atoi(strings.TrimLeft(fields[len(fields)-1], ":$"))
	switch q.kind {
	case "INCR", "GET":
		if reply == "$-1" {
			value = 0
		}
		if value < q.least {
			return fmt.Sprintf("got %d, but somebody had seen %d before", value, q.least)
		}
		if id := q.key + "=" + strconv.Itoa(value); q.kind == "INCR" {
			if p.given[id] {
				return fmt.Sprintf("%d was given twice", value)
			}
			p.given[id] = true
		}
		p.counters[q.key] = max(p.counters[q.key], value)
	case "IDEM":
		acquired := strings.HasSuffix(reply, "acquired")
		if acquired && (q.least > 0 || p.given["owner of "+q.key]) {
			return "a second owner"
		}
		p.given["owner of "+q.key] = p.given["owner of "+q.key] || acquired
		if !acquired && !strings.HasSuffix(reply, "pending") {
			return reply
		}
		p.acquired[q.key] = true
	case "ONCE":
		if value == 0 {
			return ""
		}
		for _, other := range p.firsts[q.key] { // a reply that waited for its commit may come after a later one
			if apart := max(c.realNano-other.askedNano, other.answeredNano-q.realNano); apart < onceMilli*1e6*15/16 {
				return fmt.Sprintf("first again after at most %d ms", apart/1e6)
			}
		}
		p.firsts[q.key] = append(p.firsts[q.key], span{q.realNano, c.realNano})
	}
	return ""
}

// happen does one random thing.
func (c *cluster) happen(p *promises) {
	n := c.nodes[c.rnd.IntN(len(c.nodes))]
	// With all failures, most of a run has no leader. So two of three seeds have fewer, and more replies.
	// Their partitions last long enough for an election.
	spared := c.seed%3 > 0 && c.rnd.IntN(3) > 0
	switch what := c.rnd.IntN(10_000); {
	case what < 5000:
		c.post()
	case what < 7500:
		c.ask(p)
	case what < 9600:
		c.pass(c.rnd.Int64N(20))
		for _, n := range c.nodes {
			if n.eng != nil && c.realNano-n.tickNano >= tickNano && c.rnd.IntN(10) > 0 {
				n.tick()
			}
		}
	case what < 9630 && c.onDisk:
		if n.eng != nil {
			stepMover(n.eng, 1+c.rnd.IntN(6), true)
		}
	case what < 9650:
		if n.eng != nil {
			_, _ = n.eng.Snapshots.Start(causeFor(c.onDisk, n.eng)) // one may be running
		}
	case what < 9730 && spared:
	case what < 9660:
		c.partition()
	case what < 9700:
		clear(c.cut)
	case what < 9710:
		n.source.StepWallMilli(c.rnd.Int64N(200_000) - 100_000)
	case what < 9725:
		if n.eng != nil {
			c.note("%d: the machine stops soon", n.id)
			n.fs.HaltAfter(c.rnd.IntN(10))
		}
	case what < 9730:
		full := c.rnd.IntN(3) > 0
		c.note("%d: is the disk full: %t", n.id, full)
		n.fs.Full(full)
	case what < 9800:
		if n.eng == nil {
			n.comeBack()
		}
	case what < 9803:
		if c.whole() {
			c.note("%d: is to be removed", n.id)
			n.leaves = true
		}
	case what < 9830:
		if l := c.leader(); l != nil && l.Role().Serving && l.eng.Durable() == l.eng.Last() {
			c.note("%d: hands over to %d", l.id, n.id)
			l.eng.Group().HandOver(n.id)
		}
	case what < 9870:
		n.inquire()
	case what < 9885:
		n.slowDown(c.rnd.Int64N(15 * tickNano))
	default:
		c.post()
	}
	for _, n := range c.nodes {
		n.check()
		n.answers(p)
		n.checkInquiry()
	}
}

// post delivers a letter, usually the oldest one. It may get lost or arrive twice.
func (c *cluster) post() {
	if len(c.letters) == 0 {
		return
	}
	i := 0
	switch c.rnd.IntN(20) {
	case 0:
		i = c.rnd.IntN(len(c.letters))
	case 1:
		c.letters = append(c.letters, c.letters[0])
	case 2:
		c.letters = c.letters[1:]
		return
	}
	c.deliver(i)
}

// partition cuts one or more links, in one direction or both.
func (c *cluster) partition() {
	alone := c.nodes[c.rnd.IntN(len(c.nodes))].id
	if l := c.leader(); l != nil && c.rnd.IntN(2) == 0 {
		alone = l.id
	}
	way := c.rnd.IntN(3)
	for _, n := range c.nodes {
		if n.id == alone {
			continue
		}
		if way != 0 {
			c.cut[[2]uint64{alone, n.id}] = true
		}
		if way != 1 {
			c.cut[[2]uint64{n.id, alone}] = true
		}
	}
	c.note("node %d is cut off (%d)", alone, way)
}

// comeBack starts a node again after its process was killed, its power was cut, or somebody has
// replaced the machine.
func (n *node) comeBack() {
	switch n.c.rnd.IntN(8) {
	case 0:
		if n.c.whole() {
			n.loseDisk(n.id)
			break
		}
		fallthrough
	case 1, 2, 3:
		n.mem = n.mem.Kill()
	default:
		n.mem = n.mem.Crash(n.c.rnd.Uint64())
	}
	n.c.note("%d: back", n.id)
	n.start()
}

// whole tells whether every node has had all data since the last loss of a disk. Only one of three
// may get lost at a time.
func (c *cluster) whole() bool {
	for _, n := range c.nodes {
		if n.joins || n.leaves {
			return false
		}
	}
	return true
}

// settle repairs everything and waits until all nodes have the same records.
func (c *cluster) settle(p *promises) {
	clear(c.cut)
	for _, n := range c.nodes {
		if n.check(); n.eng == nil {
			n.comeBack()
		}
		n.fs.Clear()
		n.fs.Full(false)
		n.thawNano, n.slowNano = 0, 0
	}
	for range 600 {
		c.pass(tickNano / 1e6)
		for _, n := range c.nodes {
			n.tick()
		}
		c.flush()
		for _, n := range c.nodes {
			n.answers(p)
		}
		if c.settled() {
			return
		}
	}
	for _, n := range c.nodes {
		g := n.eng.Group()
		c.note("%d: leads %t, records %d, durable %d, members %v, %v", n.id, g.Leads(), n.eng.Last(), n.eng.Durable(), g.Members(), g.Peers())
	}
	c.fail("the nodes do not agree again")
}

func (c *cluster) settled() bool {
	leaders := 0
	for _, n := range c.nodes {
		if n.eng.Group().Leads() {
			leaders++
		}
		if n.eng.Last() != c.nodes[0].eng.Last() || n.eng.Durable() != n.eng.Last() {
			return false
		}
	}
	return leaders == 1 && c.leader().allVote() && c.whole()
}

// contents returns all data of a node.
func (n *node) contents() string {
	var out strings.Builder
	s := n.srv.NewSession()
	defer s.Close()
	for _, text := range []string{"KEYS op*", "MGET n0 n1 n2 n3 s0 s1 i0 i1 r0 r1"} {
		if err := s.Feed([]byte(text + "\r\n")); err != nil {
			n.c.fail("%v", err)
		}
		_ = s.Commit()
		n.c.flush() // the reply may depend on a record that the others lack
		lines := strings.Split(string(s.Output()), "\r\n")
		if text[0] == 'K' {
			slices.Sort(lines)
		}
		out.WriteString(strings.Join(lines, " "))
	}
	return out.String()
}

// prove stops a node, checks its files, and makes a standalone server of them. That one must have the same data.
func (n *node) prove(want string) {
	n.stop()
	mem := n.mem.Kill()
	files := filesOf(mem)
	if n.c.audited {
		files.Audit = auditFile
	}
	report, err := tool.Check(files)
	if err != nil {
		n.c.fail("check: %v", err)
	}
	if !report.Good() {
		var text strings.Builder
		_ = report.WriteText(&text) // writing to a strings.Builder cannot fail
		n.c.fail("check of node %d:\n%s", n.id, text.String())
	}
	if n.c.audited {
		total.audited.Add(report.Audit.Transitions)
		total.compared.Add(report.Audit.Compared)
	}
	o := engine.Options{FS: mem, Dir: dataDir, Shards: 4, Databases: databases, Clock: clock.New(n.source, nil), Inline: true}
	if err := engine.LeaveCluster(o); err != nil {
		n.c.fail("node %d cannot leave the cluster: %v", n.id, err)
	}
	o.Log = true
	if n.eng, err = engine.Open(o); err == nil {
		err = n.eng.Recover()
	}
	if err == nil {
		n.srv, err = server.New(server.Options{Users: acl.NewUsers(catalog)}, n.eng)
	}
	if err != nil {
		n.c.fail("node %d does not start alone: %v", n.id, err)
	}
	if got := n.contents(); got != want {
		n.c.fail("node %d alone has %q instead of %q", n.id, got, want)
	}
}

// TestRandomNodes runs three nodes that fail in every way. Nothing that a client was told may get
// lost, no operation may get two owners, and in the end all nodes have the same data.
//
// Known bug in RedisRaft #17, #28, #44, NATS #7545: lost data or two leaders, when members changed during partitions and
// kills.
func TestRandomNodes(t *testing.T) {
	testsize.Slow(t)
	for _, seed := range seedsOr(t, ordinaryNodeSeeds) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			runRandomNodes(newCluster(t, seed, nodesAtFirst, seed%2 == 0))
		})
	}
}

func runRandomNodes(c *cluster) {
	if c.seed%5 == 0 {
		c.readByQuorum()
	}
	p := newPromises()
	c.settle(p)
	for range 10_000 {
		c.happen(p)
	}
	c.settle(p)
	if !p.linearizable() {
		c.fail("no order explains what the clients saw")
	}
	if c.audited {
		c.compareAudits(p)
	}
	c.prove()
	total.seeds.Add(1)
	total.run.Add(int64(p.replies))
	c.note("%d replies", p.replies)
}

// prove checks that all nodes have the same data, in memory and in their files. It ends the cluster.
func (c *cluster) prove() {
	c.calm = true
	want := c.nodes[0].contents()
	for _, n := range c.nodes[1:] {
		if got := n.contents(); got != want {
			c.fail("node %d has %q, but node %d has %q", n.id, got, c.nodes[0].id, want)
		}
	}
	for _, n := range c.nodes {
		n.prove(want)
	}
}
