package harness

import (
	"path/filepath"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testcert"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// TLSServer is a server with a plain port and a TLS port.
type TLSServer struct {
	*Server
	TlsPort   string
	Certs     string // the directory of the certificates
	authority *testcert.Authority
}

func StartTLS(t *testing.T, args ...string) *TLSServer {
	t.Helper()
	s := NewCertificates(t)
	s.Server = Start(t, t.TempDir(), append(s.Flags(), args...)...)
	return s
}

// NewCertificates returns a TLSServer that is not started.
func NewCertificates(t *testing.T) *TLSServer {
	t.Helper()
	certs := t.TempDir()
	authority, err := testcert.New(certs)
	if err != nil {
		t.Fatal(err)
	}
	s := &TLSServer{TlsPort: testserver.FreePort(t), Certs: certs, authority: authority}
	for _, name := range []string{"server", "client"} {
		s.Issue(t, name)
	}
	return s
}

// Flags are those of the server for TLS.
func (s *TLSServer) Flags() []string {
	return []string{"--tls-port", s.TlsPort, "--tls-ca-cert-file", s.Path("ca.crt"),
		"--tls-cert-file", s.Path("server.crt"), "--tls-key-file", s.Path("server.key")}
}

func (s *TLSServer) Issue(t *testing.T, name string) {
	t.Helper()
	if err := s.authority.Issue(name); err != nil {
		t.Fatal(err)
	}
}

func (s *TLSServer) Path(name string) string { return filepath.Join(s.Certs, name) }

// Over are the options of redis-cli for the TLS port.
func (s *TLSServer) Over() []string {
	return []string{"-p", s.TlsPort, "--tls", "--cacert", s.Path("ca.crt")}
}

// WithCert are those for a client that shows a certificate.
func (s *TLSServer) WithCert() []string {
	return append(s.Over(), "--cert", s.Path("client.crt"), "--key", s.Path("client.key"))
}
