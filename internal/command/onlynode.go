package command

import (
	"cmp"
	"net"
)

// OnlyNode is a standalone server with cluster-enabled yes. It describes itself as a cluster of one node with all
// slots, so that clients for Redis Cluster can use it. It still has all databases, and runs requests with
// keys in several slots, because programs rely on that.
type OnlyNode struct {
	ID            uint64
	Host          string // "": the address that the client has connected to
	Port, TLSPort int    // as in ClusterNode
}

// ShowsSlots reports whether clients see a cluster with slots. Unlike HasSlots, it is also true for an OnlyNode.
func (c *Ctx) ShowsSlots() bool { return c.OnlyNode != nil || c.HasSlots() }

// InCluster reports whether there is a View.
func (c *Ctx) InCluster() bool { return c.OnlyNode != nil || c.Cluster != nil }

// View returns the cluster, which may be that of an OnlyNode.
func (c *Ctx) View() ClusterView {
	n := c.OnlyNode
	if n == nil {
		return c.Cluster.View()
	}
	reached, _, _ := net.SplitHostPort(c.Clients.Own().LAddr)
	if net.ParseIP(reached) == nil { // a Unix socket
		reached = "127.0.0.1"
	}
	return ClusterView{
		Slots: true, Serving: true, ID: n.ID, Self: n.ID, Leader: n.ID,
		Nodes: []ClusterNode{{ID: n.ID, Host: cmp.Or(n.Host, reached), Port: n.Port, TLSPort: n.TLSPort, Voter: true, Up: true}},
	}
}
