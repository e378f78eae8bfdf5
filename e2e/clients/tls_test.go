package clients

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// redis-cli connects with TLS. Whether it needs a certificate of its own is for tls-auth-clients
// to say. The plain port works at the same time.
func TestRedisCLITLS(t *testing.T) {
	for _, auth := range []string{"", "no", "optional"} {
		t.Run("clients "+auth, func(t *testing.T) {
			var args []string
			if auth != "" {
				args = []string{"--tls-auth-clients", auth}
			}
			s := harness.StartTLS(t, args...)
			if got := cli(t, s.Server, "SET a 1\nINCR a\n", s.WithCert()...); got != "OK\n2\n" {
				t.Errorf("with a certificate: %q", got)
			}
			if got := cli(t, s.Server, "", "GET", "a"); got != "2\n" {
				t.Errorf("on the plain port: %q", got)
			}
			out, err := exec.Command(testserver.Need(t, "redis-cli"), append(s.Over(), "GET", "a")...).CombinedOutput()
			if refused := err != nil; refused != (auth == "") || !refused && string(out) != "2\n" {
				t.Errorf("without a certificate: %q, %v", out, err)
			}
		})
	}
}

// A new certificate is used without a restart. Older connections stay.
func TestTLSReload(t *testing.T) {
	s := harness.StartTLS(t, "--tls-auth-clients", "no")
	ca, err := os.ReadFile(s.Path("ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	connect := func() *tls.Conn {
		t.Helper()
		c, err := tls.Dial("tcp", "127.0.0.1:"+s.TlsPort, &tls.Config{RootCAs: roots})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	old := connect()
	s.Issue(t, "server")
	cli(t, s.Server, "", "CONFIG", "SET", "tls-cert-file", s.Path("server.crt"), "tls-key-file", s.Path("server.key"))
	renewed := connect()
	if old.ConnectionState().PeerCertificates[0].Equal(renewed.ConnectionState().PeerCertificates[0]) {
		t.Error("the server shows its old certificate")
	}
	for _, c := range []*tls.Conn{old, renewed} {
		w := &harness.Wire{T: t, Conn: c, R: bufio.NewReader(c)}
		w.Want("+PONG", "PING")
	}
}

// redis-cli gets over TLS what a plain connection publishes.
func TestRedisCLITLSSubscribe(t *testing.T) {
	s := harness.StartTLS(t)
	next := harness.Listen(t, append(s.WithCert(), "SUBSCRIBE", "news")...)
	for _, want := range []string{"subscribe", "news", "1"} {
		next(want)
	}
	cli(t, s.Server, "", "PUBLISH", "news", "first")
	for _, want := range []string{"message", "news", "first"} {
		next(want)
	}
}
