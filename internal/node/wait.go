package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/node/peers"
)

// A node that cannot take part yet waits for the others, and says what the operator can do.

const lastNodePage = `"Go on with the last node" in docs/operating/replication.md`

// adviceUnlisted returns the advice for a node that has asked all addresses in cluster-nodes, and has not reached
// itself.
func (n *Node) adviceUnlisted() string {
	for _, address := range n.listed() {
		if err, failed := n.untrusted.Load(address); failed {
			return fmt.Sprintf("This node has not reached itself, and the certificate at %s is not accepted: %v. Each node needs a valid "+
				"tls-cert-file from a CA in tls-ca-cert-file, with the node's host in subjectAltName", address, err)
		}
	}
	return "None of the addresses in cluster-nodes is this node, which listens for other nodes at " + strings.TrimPrefix(n.o.Bus[0], "-") +
		". If its address there ends with @PORT, set cluster-port to that port. Otherwise add its address on all nodes, or correct port and bind"
}

// wait logs each reason for waiting once.
type wait struct {
	n         *Node
	beganNano int64
	said      map[string]bool // by format
}

func (n *Node) beginWait() *wait { return &wait{n, n.o.Clock.MonoNano(), map[string]bool{}} }

// settled tells whether so much time has passed since sinceNano that a leader without a majority has stepped
// down, and a majority without a leader has chosen one. Each takes at most two timeouts.
func (n *Node) settled(sinceNano int64) bool {
	return n.o.Clock.MonoNano()-sinceNano >= 3*int64(n.o.TimeoutMilli)*1e6
}

func (w *wait) say(format string, args ...any) { w.log(w.n.o.Logf, format, args...) }

// sayLater logs a warning only if the wait has lasted longer than an election. It is for waits that normally end by
// themselves.
func (w *wait) sayLater(format string, args ...any) {
	if w.n.settled(w.beganNano) {
		w.log(w.n.o.Warnf, format, args...)
	}
}

func (w *wait) log(logf func(string, ...any), format string, args ...any) {
	if w.said[format] {
		return
	}
	w.said[format] = true
	logf(format, args...)
	if w.n.o.Waiting != nil {
		w.n.o.Waiting()
	}
}

// explainNoLeader says what to do about a cluster without a leader. If all nodes answer, it can tell whether
// the cluster has lost too many directories.
func (w *wait) explainNoLeader(cluster uint64, answers []peers.Hello) {
	w.sayLater("Waiting until cluster %016x has a leader, to join it. Start its nodes that are down. If they are lost, see "+lastNodePage, cluster)
	members := membersOf(cluster, answers)
	withData := slices.DeleteFunc(slices.Clone(members), func(a peers.Hello) bool { return a.Empty })
	switch {
	case len(answers) < len(w.n.o.Nodes), slices.ContainsFunc(members, func(a peers.Hello) bool { return mayLead(a, members) }):
	case w.n.mayAbandon(cluster, answers): // they do that by themselves
	case len(withData) == 0:
		w.sayLater("Cluster %016x has lost the directories of all nodes that had its data. If you cannot put them back, "+
			"stop %s, and start again with an empty directory. The nodes then found an empty cluster", cluster, named(members))
	default:
		w.sayLater("Cluster %016x has lost the directories of too many nodes that vote. Its data is on %s. If you cannot put them back, "+
			"stop all nodes, run "+progname.Server()+" repair --new-cluster on one with data, and start the others with empty directories. See "+lastNodePage,
			cluster, named(withData))
	}
}

func membersOf(cluster uint64, answers []peers.Hello) []peers.Hello {
	return slices.DeleteFunc(slices.Clone(answers), func(a peers.Hello) bool { return a.Cluster != cluster })
}

// named returns a text such as "the nodes at a:16379 and b:16379".
func named(nodes []peers.Hello) string {
	var addresses []string
	for _, a := range nodes {
		addresses = append(addresses, a.Address)
	}
	if len(addresses) == 1 {
		return "the node at " + addresses[0]
	}
	slices.Sort(addresses)
	return "the nodes at " + strings.Join(addresses, " and ")
}

// errOwnData says why a server with data cannot join. If the cluster has no leader, this data may be the last copy.
func errOwnData(cluster uint64, led bool, answers []peers.Hello) error {
	others := named(membersOf(cluster, answers))
	if !led {
		return fmt.Errorf("this server has data of its own, but cluster %016x, which has no leader, still has %s. Keep this directory. "+
			"If this is the data to keep, stop the other nodes, move their directories away, and start all again", cluster, others)
	}
	return fmt.Errorf("this server has data of its own, but cluster %016x runs on %s. "+
		"To join it without this data, move this directory away, and start with an empty one. "+
		"If this is the data to keep, stop the other nodes, and move their directories away", cluster, others)
}

// adviceOtherCluster returns the advice for a node whose own cluster has no leader, while another cluster runs at the
// addresses in cluster-nodes, as after repair --new-cluster. Otherwise it returns "".
func adviceOtherCluster(own uint64, answers []peers.Hello) string {
	other, led := clusterOf(answers)
	if own == 0 || other == own || !led {
		return ""
	}
	return fmt.Sprintf("This directory belongs to cluster %016x, but cluster %016x runs on %s. "+
		"If that one has replaced it, move this directory away, and start with an empty one. Otherwise correct cluster-nodes",
		own, other, named(membersOf(other, answers)))
}

// awaitOthers waits until the cluster works without this damaged node. It implements engine.Cluster.Damaged. This node
// answers no leader meanwhile, so a leader that stays in office has a majority without it, and has all acknowledged
// writes. A slow leader can be late to step down, so it must also hold its lease.
func (n *Node) awaitOthers(cluster uint64, damage, lastResort string, stopped func() bool) error {
	if len(n.o.Nodes) == 1 {
		return fmt.Errorf("%s. Nothing was changed. No other node has the data. %s", damage, lastResort)
	}
	ticks, stopTicks := clock.NewTicker(askPause)
	defer stopTicks()
	w := n.beginWait()
	w.log(n.o.Warnf, "This node cannot use its files: %s. It fetches the data as soon as the other nodes have a leader without it", damage)
	leader, sinceNano := uint64(0), int64(0)
	for ; !stopped() && n.stop.Err() == nil; <-ticks {
		answers := n.askList(peers.Hello{})
		switch now, advice := n.leaderOf(cluster, answers), adviceOtherCluster(cluster, answers); {
		case now.Node == 0 && advice != "":
			leader = 0
			w.sayLater("%s", advice)
		case now.Node == 0:
			leader = 0
			w.sayLater("The other nodes have no leader, so this node keeps its files. Start the nodes that are down. "+
				"If most are permanently lost, see "+lastNodePage+". If only this one is left, stop it. %s", lastResort)
		case now.Node != leader:
			leader, sinceNano = now.Node, n.o.Clock.MonoNano()
		case n.settled(sinceNano) && !now.Unconfirmed:
			n.takeNewID()
			n.cluster.Store(0)
			return nil
		}
	}
	return errStopped
}

// leaderOf returns the answer of the node that says itself that it leads the cluster, or an empty one. Cluster 0 is any.
func (n *Node) leaderOf(cluster uint64, answers []peers.Hello) peers.Hello {
	for _, a := range answers {
		if a.LeaderAddress == "" || cluster != 0 && a.Cluster != cluster {
			continue
		}
		if own, err := n.peers.Ask(n.stop, a.LeaderAddress, peers.Hello{}); err == nil && own.Node == a.Leader && own.Leader == own.Node {
			return own
		}
	}
	return peers.Hello{}
}
