package hapaxstore

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]Target{
		"redis://a:7000":                  {scheme: "redis", addrs: []string{"a:7000"}, password: "env"},
		"redis://ann@[::1]/3":             {scheme: "redis", addrs: []string{"[::1]:6379"}, db: 3, user: "ann", password: "env"},
		"redis://:p%2F:@#+@a/":            {scheme: "redis", addrs: []string{"a:6379"}, password: "p/:@#+"},
		"unix:///run/a@b.sock?db=2":       {scheme: "unix", kind: socket, addrs: []string{"/run/a@b.sock"}, db: 2, password: "env"},
		"unix://ann:p@/run/h.sock":        {scheme: "unix", kind: socket, addrs: []string{"/run/h.sock"}, user: "ann", password: "p"},
		"redis+sentinel://a,b:2/1":        {scheme: "redis+sentinel", kind: sentinel, addrs: []string{"a:6379", "b:2"}, db: 1, master: "mymaster", password: "env"},
		"redis+sentinel://a?master=other": {scheme: "redis+sentinel", kind: sentinel, addrs: []string{"a:6379"}, master: "other", password: "env"},
		"redis+cluster://a:1,b:2":         {scheme: "redis+cluster", kind: cluster, addrs: []string{"a:1", "b:2"}, password: "env"},
	} {
		scheme, rest, _ := strings.Cut(text, "://")
		got, err := Parse(scheme, rest, "env")
		require.NoError(t, err, text)
		require.Equal(t, want, *got, text)
	}
}

func TestHintForACertificateWithAnotherName(t *testing.T) {
	wrongName := x509.HostnameError{Certificate: &x509.Certificate{}, Host: "a"}
	require.Contains(t, new(Target).Hint(&tls.CertificateVerificationError{Err: wrongName}), "cluster-nodes")
}
