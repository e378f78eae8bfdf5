package e2e

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testcert"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// tlsServer is a server with a plain port and a TLS port.
type tlsServer struct {
	*server
	tlsPort   string
	certs     string // the directory of the certificates
	authority *testcert.Authority
}

func startTLS(t *testing.T, args ...string) *tlsServer {
	t.Helper()
	s := newCertificates(t)
	s.server = start(t, t.TempDir(), append(s.flags(), args...)...)
	return s
}

// newCertificates returns a tlsServer that is not started.
func newCertificates(t *testing.T) *tlsServer {
	t.Helper()
	certs := t.TempDir()
	authority, err := testcert.New(certs)
	if err != nil {
		t.Fatal(err)
	}
	s := &tlsServer{tlsPort: testserver.FreePort(t), certs: certs, authority: authority}
	for _, name := range []string{"server", "client"} {
		s.issue(t, name)
	}
	return s
}

// flags are those of the server for TLS.
func (s *tlsServer) flags() []string {
	return []string{"--tls-port", s.tlsPort, "--tls-ca-cert-file", s.path("ca.crt"),
		"--tls-cert-file", s.path("server.crt"), "--tls-key-file", s.path("server.key")}
}

func (s *tlsServer) issue(t *testing.T, name string) {
	t.Helper()
	if err := s.authority.Issue(name); err != nil {
		t.Fatal(err)
	}
}

func (s *tlsServer) path(name string) string { return filepath.Join(s.certs, name) }

// over are the options of redis-cli for the TLS port.
func (s *tlsServer) over() []string {
	return []string{"-p", s.tlsPort, "--tls", "--cacert", s.path("ca.crt")}
}

// withCert are those for a client that shows a certificate.
func (s *tlsServer) withCert() []string {
	return append(s.over(), "--cert", s.path("client.crt"), "--key", s.path("client.key"))
}

// redis-cli connects with TLS. Whether it needs a certificate of its own is for tls-auth-clients
// to say. The plain port works at the same time.
func TestRedisCLITLS(t *testing.T) {
	for _, auth := range []string{"", "no", "optional"} {
		t.Run("clients "+auth, func(t *testing.T) {
			var args []string
			if auth != "" {
				args = []string{"--tls-auth-clients", auth}
			}
			s := startTLS(t, args...)
			if got := cli(t, s.server, "SET a 1\nINCR a\n", s.withCert()...); got != "OK\n2\n" {
				t.Errorf("with a certificate: %q", got)
			}
			if got := cli(t, s.server, "", "GET", "a"); got != "2\n" {
				t.Errorf("on the plain port: %q", got)
			}
			out, err := exec.Command(testserver.Need(t, "redis-cli"), append(s.over(), "GET", "a")...).CombinedOutput()
			if refused := err != nil; refused != (auth == "") || !refused && string(out) != "2\n" {
				t.Errorf("without a certificate: %q, %v", out, err)
			}
		})
	}
}

// A new certificate is used without a restart. Older connections stay.
func TestTLSReload(t *testing.T) {
	s := startTLS(t, "--tls-auth-clients", "no")
	ca, err := os.ReadFile(s.path("ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	connect := func() *tls.Conn {
		t.Helper()
		c, err := tls.Dial("tcp", "127.0.0.1:"+s.tlsPort, &tls.Config{RootCAs: roots})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	old := connect()
	s.issue(t, "server")
	cli(t, s.server, "", "CONFIG", "SET", "tls-cert-file", s.path("server.crt"), "tls-key-file", s.path("server.key"))
	renewed := connect()
	if old.ConnectionState().PeerCertificates[0].Equal(renewed.ConnectionState().PeerCertificates[0]) {
		t.Error("the server shows its old certificate")
	}
	for _, c := range []*tls.Conn{old, renewed} {
		w := &wire{t, c, bufio.NewReader(c)}
		w.want("+PONG", "PING")
	}
}

// redis-cli gets over TLS what a plain connection publishes.
func TestRedisCLITLSSubscribe(t *testing.T) {
	s := startTLS(t)
	next := listen(t, append(s.withCert(), "SUBSCRIBE", "news")...)
	for _, want := range []string{"subscribe", "news", "1"} {
		next(want)
	}
	cli(t, s.server, "", "PUBLISH", "news", "first")
	for _, want := range []string{"message", "news", "first"} {
		next(want)
	}
}
