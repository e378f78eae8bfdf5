package harness

import (
	"strings"
	"testing"
)

// ShippedUsers is the ACL file of a release.
const ShippedUsers = "../deploy/users.acl"

// WithShippedUsers returns the flags of a server whose users all have the password "secret". The user default stays on,
// because the harness needs it. It cannot send DEDUP, so a client that forgets its login cannot pay.
func WithShippedUsers(t *testing.T) []string {
	t.Helper()
	users := strings.NewReplacer("resetpass", ">secret", "user default off", "user default on nopass ~* &* +@all -dedup").
		Replace(string(Read(t, ShippedUsers)))
	return []string{"--aclfile", SaveFile(t, "users.acl", users), "--idem-protect", "yes"}
}

// Modes are the ways in which a Redis client can find its server.
var Modes = []string{"standalone", "sentinel", "cluster"}

// StartForApp starts a store for clients in this mode, with the users of WithShippedUsers, but with default off as
// shipped. It returns a node that a Sentinel or cluster client must leave to write, and an open connection to each node.
func StartForApp(t *testing.T, mode string) (first *Server, admins []*Wire) {
	t.Helper()
	var nodes []*ClusterNode
	switch users := WithShippedUsers(t); mode {
	case "standalone":
		first = Start(t, t.TempDir(), users...)
		admins = append(admins, Dial(t, first))
	case "sentinel":
		c := NewCluster(t, users...)
		first, nodes = c.Leader().Next().Server, c.Nodes
	case "cluster":
		g := NewGroups(t, []int{3, 1}, users...).Spread()
		first, nodes = g.All[0].Leader().Next().Server, g.Nodes()
	default:
		t.Fatalf("there is no mode %q", mode)
	}
	for _, n := range nodes {
		admins = append(admins, Dial(t, n.Server))
	}
	for _, admin := range admins {
		admin.Want("+OK", "AUTH operator secret")
		admin.Want("+OK", "ACL SETUSER default off")
	}
	return first, admins
}
