package store

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testcert"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// Each parameter of libpq 18 is used, ignored or refused. None reaches the server, which would not know it.
func TestLibpqParameters(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	for _, param := range strings.Fields(`host=a hostaddr=127.0.0.1 port=1 dbname=d user=u password=p passfile=f require_auth=md5
		channel_binding=prefer connect_timeout=1 client_encoding=auto application_name=a fallback_application_name=a keepalives=1
		keepalives_idle=1 keepalives_interval=1 keepalives_count=1 tcp_user_timeout=1 replication=false gssencmode=prefer sslmode=allow
		requiressl=1 sslnegotiation=direct sslcompression=0 sslcert= sslkey= sslkeylogfile= sslpassword=p sslcertmode=allow sslrootcert=
		sslcrl= sslcrldir= sslsni=0 requirepeer=postgres ssl_min_protocol_version=TLSv1.3 ssl_max_protocol_version=TLSv1.2
		min_protocol_version=3.0 max_protocol_version=latest krbsrvname=k gsslib=gssapi gssdelegation=0 scram_client_key= scram_server_key=
		target_session_attrs=any load_balance_hosts=random oauth_issuer= oauth_client_id= oauth_client_secret= oauth_scope=`) {
		target, err := Parse("postgres://ann@a/db?"+param, "")
		require.NoError(t, err, param)
		require.Len(t, target.postgres.config.RuntimeParams, 1, "%s: only application_name", param)
	}
	for params, want := range map[string]string{
		"gssencmode=require": "verify-full", "gssdelegation=1": "Kerberos", "replication=database": "ordinary", "sslkeylogfile=f": "keys",
		"scram_client_key=SECRET": "password", "oauth_client_secret=SECRET": "password", "host=/run&requirepeer=postgres": "directory",
		"requiressl=1&sslmode=disable": "contradicts", "sslcrl=f": "sslrootcert", "ssl_min_protocol_version=1.3": "TLSv1.3",
		"ssl_max_protocol_version=TLSv1.1": "below", "hostaddr=db": "IP addresses", "hostaddr=::1,::1": "one address for each",
	} {
		_, err := Parse("postgres://ann@a/db?"+params, "")
		require.ErrorContains(t, err, want, params)
		require.NotContains(t, err.Error(), "SECRET")
	}
	for url, want := range map[string]string{
		"/db?hostaddr=127.0.0.2,::1":         "127.0.0.2:5432,[::1]:5432",
		"a:1,a:2/db?hostaddr=127.0.0.2,::1&": "127.0.0.2:1,[::1]:2",
		"a,b/db?hostaddr=,::1&sslmode=allow": "a:5432,[::1]:5432",
	} {
		target, err := Parse("postgres://"+url, "")
		require.NoError(t, err, url)
		require.Equal(t, "postgres://"+want+"/db", target.String())
	}

	t.Setenv("PGHOSTADDR", "127.0.0.2")
	t.Setenv("PGREQUIRESSL", "1")
	t.Setenv("PGSSLMINPROTOCOLVERSION", "TLSv1.3")
	for url, name := range map[string]string{"postgres:///db": "", "postgres://a/db": "a"} {
		target, err := Parse(url, "")
		require.NoError(t, err)
		c := target.postgres.config
		require.Equal(t, []any{"127.0.0.2", name, uint16(tls.VersionTLS13), 0}, []any{c.Host, c.TLSConfig.ServerName, c.TLSConfig.MinVersion, len(c.Fallbacks)})
	}
	t.Setenv("PGGSSENCMODE", "require")
	_, err := Parse("postgres://a/db", "")
	require.ErrorContains(t, err, "PGGSSENCMODE")
}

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
	reconnect := func(p *postgres) error {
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
