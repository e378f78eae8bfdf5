//go:build integration

package tlsfiles

import (
	"crypto/tls"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// A list allows those of our ciphers that it allows in OpenSSL.
func TestCiphersAgainstOpenSSL(t *testing.T) {
	t.Parallel()
	if version, _ := exec.Command("openssl", "version").Output(); !strings.HasPrefix(string(version), "OpenSSL 3") {
		testserver.Missing(t, "OpenSSL 3")
	}
	lists := []string{
		"DEFAULT:!MEDIUM", "HIGH:!aNULL:!MD5:@STRENGTH", "EECDH+AESGCM:EDH+AESGCM", "ALL:-AES:AES256", "ALL:!AES128:AES", "CHACHA20:+AES",
		"DEFAULT@SECLEVEL=2", "ECDHE+aRSA+AES256, ECDHE-ECDSA-AES128-SHA;nosuch", "ALL!SHA1",
		"ALL:!RSA:!kRSA:!DH:!DHE:!aECDH:!kECDH:!SHA256:!SHA384:!SSLv3:!AESCCM:!LOW:!3DES:!PSK:!COMPLEMENTOFDEFAULT",
	}
	groups := strings.Fields(everyCipher)
	for _, c := range tlsCiphers {
		groups = append(groups, strings.Fields(c.groups)...)
	}
	slices.Sort(groups)
	for _, list := range append(lists, slices.Compact(groups)...) {
		out, err := exec.Command("openssl", "ciphers", list).Output()
		require.NoError(t, err, list)
		var want []uint16
		for _, c := range tlsCiphers {
			if slices.Contains(strings.Split(strings.TrimSpace(string(out)), ":"), c.name) {
				want = append(want, c.id)
			}
		}
		var got tls.Config
		require.NoError(t, setCiphers(&got, list))
		require.Equal(t, want, got.CipherSuites, list)
	}
}
