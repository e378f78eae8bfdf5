package harness

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// NewLeaderPortCluster starts a cluster whose nodes each have a port of their own for each of these flags.
func NewLeaderPortCluster(t *testing.T, portFlags []string, args ...string) *Cluster {
	t.Helper()
	places := Loopback(t)
	for i := range places {
		for _, flag := range portFlags {
			places[i].Args = append(places[i].Args, flag, testserver.FreePort(t))
		}
	}
	return NewClusterAt(t, places, args...)
}

var LeaderPort = []string{"--leader-port"}

// PortOf returns the value of one of the node's own flags.
func (n *ClusterNode) PortOf(flag string) string { return n.Args[slices.Index(n.Args, flag)+1] }

// ToLeader connects to the node's leader-port.
func (n *ClusterNode) ToLeader() *Wire {
	n.C.T.Helper()
	return Dial(n.C.T, &Server{Addr: "127.0.0.1:" + n.PortOf("--leader-port")})
}

// ToLeaderWithTLS connects to the node's tls-leader-port, with the certificate of this name or with none.
func (n *ClusterNode) ToLeaderWithTLS(certs *TLSServer, name string) *Wire {
	t := n.C.T
	t.Helper()
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	config.RootCAs.AppendCertsFromPEM(Read(t, certs.Path("ca.crt")))
	if name != "" {
		pair, err := tls.LoadX509KeyPair(certs.Path(name+".crt"), certs.Path(name+".key"))
		if err != nil {
			t.Fatal(err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	conn := tls.Client(Dial(t, &Server{Addr: "127.0.0.1:" + n.PortOf("--tls-leader-port")}).Conn, config)
	return &Wire{t, conn, bufio.NewReader(conn)}
}
