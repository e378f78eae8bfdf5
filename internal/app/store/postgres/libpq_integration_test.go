//go:build integration

package postgres

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testcert"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestPostgresCredentialsAreReadAgain(t *testing.T) {
	server, port := testserver.NewPostgres(t), testserver.FreePort(t)
	t.Cleanup(server.Remove)
	dir := t.TempDir()
	write := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	var ca *testcert.Authority
	rotateCertificates := func() {
		var err error
		ca, err = testcert.New(dir)
		require.NoError(t, err)
		require.NoError(t, ca.Issue("server"))
		require.NoError(t, ca.Issue("ann"))
		for _, name := range []string{"ca.crt", "server.crt", "server.key"} {
			text, err := os.ReadFile(filepath.Join(dir, name))
			require.NoError(t, err)
			server.WriteFile(t, name, string(text))
		}
	}
	rotateCertificates()
	server.WriteFile(t, "hba", "local all all trust\nhostssl all all 127.0.0.1/32 scram-sha-256 clientcert=verify-full\n")
	server.Settings = []string{"listen_addresses=127.0.0.1", "port=" + port, "ssl=on", "hba_file=" + server.Dir + "/hba",
		"ssl_ca_file=../ca.crt", "ssl_cert_file=../server.crt", "ssl_key_file=../server.key"}
	server.Create(t)
	s := &scene{T: t}
	setPassword := func(verb, password string) {
		s.owner = s.openURL(server.URL() + "&connect_timeout=60&port=" + port)
		s.exec(verb + ` USER ann PASSWORD '` + password + `'`)
		write("pgpass", "127.0.0.1:*:*:ann:"+password)
	}
	setPassword("CREATE", "first")
	url := strings.ReplaceAll("postgres://ann@/postgres?hostaddr=127.0.0.1&connect_timeout=60&channel_binding=require&port="+port+
		"&sslmode=verify-full&passfile=DIR/pgpass&sslrootcert=DIR/ca.crt&sslcert=DIR/ann.crt&sslkey=DIR/ann.key", "DIR", dir)
	reconnect := func(p *Store) error {
		p.pool.closeIdle()
		return p.Ping(t.Context())
	}
	p := s.openURL(url)
	require.NoError(t, reconnect(p))
	setPassword("ALTER", "second")
	require.NoError(t, reconnect(p))
	rotateCertificates()
	server.Crash()
	server.Start(t)
	require.NoError(t, reconnect(p))

	revoke := func(by *testcert.Authority, names ...string) {
		list, err := by.RevocationList(names...)
		require.NoError(t, err)
		write("1.r0", list)
	}
	for _, params := range []string{"&sslcrl=" + dir + "/1.r0", "&sslmode=verify-ca&sslcrldir=" + dir} {
		revoke(ca, "ann")
		p := s.openURL(url + params)
		require.NoError(t, reconnect(p))
		revoke(ca, "server")
		err := reconnect(p)
		require.ErrorContains(t, err, "is revoked")
		require.False(t, IsDown(err))
		stranger, err := testcert.New(t.TempDir())
		require.NoError(t, err)
		revoke(stranger)
		require.ErrorContains(t, reconnect(p), "missing or has expired")
	}

	write("services", "[shop]\ndbname=postgres\n")
	p = s.openURL(strings.Replace(url, "/postgres?", "?service=shop&servicefile="+dir+"/services&", 1))
	require.NoError(t, reconnect(p))
	write("services", "[shop]\ndbname=template1\n")
	require.ErrorContains(t, reconnect(p), "another host or database")
}
