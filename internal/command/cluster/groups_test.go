package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// fourGroups returns a node of group 5. Group 2 has slots too, group 7 has none, and group 9 was forgotten.
func fourGroups(t *testing.T, change func(s *slotmap.State)) *commandtest.Harness {
	h, f := newNode(t, true)
	f.Alone()
	node := func(id int) slotmap.Node {
		return slotmap.Node{ID: slotmap.ID(id), Host: "h", Port: id, TLSPort: id + 100, Bus: "h:" + strconv.Itoa(id+10000), Up: true}
	}
	run := func(first, last int, owner slotmap.ID) slotmap.Run {
		return slotmap.Run{First: first, Last: last, Owner: owner, Epoch: uint64(first), Held: owner == 5}
	}
	s := &slotmap.State{
		Version: slotmap.Version, Self: 5, Consensus: slotmap.ID(f.View().ID),
		Groups: []slotmap.Group{
			{ID: 2, Term: 8, Leader: 22, Nodes: []slotmap.Node{node(21), node(22)}},
			{ID: 5, Nodes: []slotmap.Node{node(51)}}, // older than the view
			{ID: 7, Term: 1, Leader: 71, Nodes: []slotmap.Node{node(71)}},
			{ID: 9, Gone: true, Nodes: []slotmap.Node{node(91)}},
		},
		Runs: slotmap.Runs{run(0, 0, 2), run(1, 99, 5), run(100, 199, 5), run(200, lastSlot, 2)},
	}
	change(s)
	require.NoError(t, h.Store.Apply(1, &op.Op{Code: op.Slots, Value: s.Encode()}))
	return h
}

// portsOfSlots returns CLUSTER SLOTS in short.
func portsOfSlots(h *commandtest.Harness) string {
	var words []string
	for _, r := range h.Reply("CLUSTER", "SLOTS").([]any) {
		r := r.([]any)
		words = append(words, fmt.Sprintf("%v-%v", r[0], r[1]))
		for _, n := range r[2:] {
			words = append(words, fmt.Sprint(n.([]any)[1]))
		}
	}
	return strings.Join(words, " ")
}

func TestAllGroupsAreShown(t *testing.T) {
	t.Parallel()
	h := fourGroups(t, func(*slotmap.State) {})
	require.Equal(t, "0-0 22 21 1-199 7001 200-16383 22 21", portsOfSlots(h))
	name, pong := command.NodeName, " 0 "+strconv.Itoa(commandtest.HostMilli)
	replica := name(21) + " h:21@10021 slave " + name(22) + pong + " 8 connected"
	require.Equal(t, nameA+" 127.0.0.1:7001@17001 myself,master -"+pong+" 1 connected 1-199\n"+replica+"\n"+
		name(22)+" h:22@10022 master -"+pong+" 8 connected 0 200-16383\n"+
		name(71)+" h:71@10071 master -"+pong+" 1 connected\n", h.Reply("CLUSTER", "NODES"))
	require.Equal(t, []any{replica}, h.Reply("CLUSTER", "REPLICAS", name(22)))
	require.Equal(t, name(5), h.Reply("CLUSTER", "MYSHARDID"))
	require.Contains(t, h.Reply("CLUSTER", "FORGET", name(21)), "in another group")

	var shards []string
	for _, s := range h.Reply("CLUSTER", "SHARDS").([]any) {
		shards = append(shards, fmt.Sprint(commandtest.At(s, "slots"), commandtest.At(commandtest.At(s, "nodes").([]any)[0], "port")))
	}
	require.Equal(t, []string{"[0 0 200 16383] 22", "[1 199] 7001", "[] 71"}, shards)
	for _, want := range []string{"state:ok", "known_nodes:4", "size:2", "current_epoch:8", "my_epoch:1", "groups:3"} {
		require.Contains(t, h.Reply("CLUSTER", "INFO"), "cluster_"+want+"\r\n")
	}
	h.Sess.TLS = true
	require.Equal(t, "0-0 122 121 1-199 7001 200-16383 122 121", portsOfSlots(h))
}

func TestSlotsThatNobodyServes(t *testing.T) {
	t.Parallel()
	const all, withoutOwn = "0-0 22 21 1-199 7001 200-16383 22 21", "0-0 22 21 200-16383 22 21"
	importing := func(s *slotmap.State, r slotmap.Range) {
		s.Import = &slotmap.Import{ID: slotmap.MoveID{From: 2}, To: 5, Slots: r}
	}
	for name, c := range map[string]struct {
		change func(s *slotmap.State)
		slots  string
		failed int
	}{
		"silent":            {func(s *slotmap.State) { s.Groups[0].Silent = true }, "0-0 22 1-199 7001 200-16383 22", 16185},
		"silent, but empty": {func(s *slotmap.State) { s.Groups[2].Silent = true }, all, 0},
		"forgotten":         {func(s *slotmap.State) { s.Runs[0].Owner = 9 }, "1-199 7001 200-16383 22 21", 1},
		"only heard of":     {func(s *slotmap.State) { s.Runs[2].Held = false }, "0-0 22 21 1-99 7001 200-16383 22 21", 100},
		"handed over":       {func(s *slotmap.State) { s.Runs[2].Held = false; importing(s, s.Runs[2].Range) }, all, 0},
		"being copied":      {func(s *slotmap.State) { importing(s, s.Runs[3].Range) }, all, 0},
		"restored":          {func(s *slotmap.State) { s.Restored = true }, withoutOwn, 199},
		"replaced":          {func(s *slotmap.State) { s.Replaced = true }, withoutOwn, 199},
		"just restored":     {func(s *slotmap.State) { s.Consensus++ }, withoutOwn, 199},
	} {
		h := fourGroups(t, c.change)
		require.Equal(t, c.slots, portsOfSlots(h), name)
		info := h.Reply("CLUSTER", "INFO").(string)
		require.Contains(t, info, "cluster_slots_fail:"+strconv.Itoa(c.failed)+"\r\n", name)
		require.Equal(t, c.slots != withoutOwn, strings.Contains(info, "cluster_state:ok"), name)
	}

	h, f := newNode(t, true)
	require.NotContains(t, h.Reply("CLUSTER", "INFO"), "cluster_groups")
	f.Update(func(v *command.ClusterView) { v.Joins = true })
	require.Empty(t, portsOfSlots(h))
	require.Contains(t, h.Reply("CLUSTER", "INFO"), "cluster_state:fail\r\ncluster_slots_assigned:0\r\n")
}

// orders notes what it was asked last. Its orders end when the test says so.
type orders struct {
	asked string
	over  bool
	err   error
}

func (o *orders) begin(what ...any) command.Order {
	o.asked, o.over = strings.TrimSpace(fmt.Sprintln(what...)), false
	return func() (bool, int, error) { return o.over, 7, o.err }
}

func (o *orders) Report() slotmap.Report { return slotmap.Report{Keys: 3} }
func (o *orders) Move(r slotmap.Range, to slotmap.ID, by shard.Witness) command.Order {
	return o.begin(r, to, by)
}
func (o *orders) Forget(id slotmap.ID, loseSlots bool) command.Order   { return o.begin(id, loseSlots) }
func (o *orders) Take(r slotmap.Range, by shard.Witness) command.Order { return o.begin(r, by) }

func TestOrdersWaitForTheirEnd(t *testing.T) {
	t.Parallel()
	h, _ := newNode(t, true)
	require.Contains(t, h.Reply("CLUSTER", "GROUPS"), "Start it with cluster-nodes")
	o := &orders{}
	h.Ctx.Groups, h.Sess.User, h.Sess.Addr = o, &acl.User{Name: "ann"}, "a:1"
	require.Contains(t, h.Reply("CLUSTER", "GROUPS"), `"keys":3`)
	const id = "00000000000000ab"
	for _, c := range []struct {
		line, asked string
		reply       any
	}{
		{"MOVESLOTS 5 9 " + command.NodeName(0xab), "5-9 " + id + " {cluster ann a:1}", int64(7)},
		{"FORGETGROUP " + id, id + " false", "OK"},
		{"FORGETGROUP " + id + " loseslots", id + " true", "OK"},
		{"TAKESLOTS 0 16383", "0-16383 {cluster ann a:1}", "OK"},
	} {
		require.Nil(t, h.Reply(strings.Fields("CLUSTER "+c.line)...))
		require.Equal(t, c.asked, o.asked)
		require.False(t, h.Ctx.Block.Ready())
		o.over = true
		require.True(t, h.Ctx.Block.Ready())
		require.Equal(t, c.reply, h.Woken(command.WakeReady))
	}
	h.Reply("CLUSTER", "TAKESLOTS", "1", "1")
	o.over, o.err = true, command.Error("MOVEFAILED no")
	require.Equal(t, commandtest.ReplyError("MOVEFAILED no"), h.Woken(command.WakeReady))

	o.asked = ""
	for _, line := range []string{"TAKESLOTS 2 1", "TAKESLOTS -1 1", "MOVESLOTS 0 16384 " + id, "MOVESLOTS 0 1 x", "FORGETGROUP " + id + " x", "FORGETGROUP " + id + " LOSESLOTS x"} {
		require.IsType(t, syntax, h.Reply(strings.Fields("CLUSTER "+line)...), line)
	}
	require.Empty(t, o.asked)
}

func (*orders) Standing() *command.Standing { return &command.Standing{} }
