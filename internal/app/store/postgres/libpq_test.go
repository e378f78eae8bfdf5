package postgres

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each parameter of libpq 18 is used, ignored or refused. None reaches the server, which would not know it.
func TestLibpqParameters(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	for param := range strings.FieldsSeq(`host=a hostaddr=127.0.0.1 port=1 dbname=d user=u password=p passfile=f require_auth=md5
		channel_binding=prefer connect_timeout=1 client_encoding=auto application_name=a fallback_application_name=a keepalives=1
		keepalives_idle=1 keepalives_interval=1 keepalives_count=1 tcp_user_timeout=1 replication=false gssencmode=prefer sslmode=allow
		requiressl=1 sslnegotiation=direct sslcompression=0 sslcert= sslkey= sslkeylogfile= sslpassword=p sslcertmode=allow sslrootcert=
		sslcrl= sslcrldir= sslsni=0 requirepeer=postgres ssl_min_protocol_version=TLSv1.3 ssl_max_protocol_version=TLSv1.2
		min_protocol_version=3.0 max_protocol_version=latest krbsrvname=k gsslib=gssapi gssdelegation=0 scram_client_key= scram_server_key=
		target_session_attrs=any load_balance_hosts=random oauth_issuer= oauth_client_id= oauth_client_secret= oauth_scope=`) {
		target, err := parseURL("postgres://ann@a/db?"+param, "")
		require.NoError(t, err, param)
		require.Len(t, target.config.RuntimeParams, 1, "%s: only application_name", param)
	}
	for params, want := range map[string]string{
		"gssencmode=require": "verify-full", "gssdelegation=1": "Kerberos", "replication=database": "ordinary", "sslkeylogfile=f": "keys",
		"scram_client_key=SECRET": "password", "oauth_client_secret=SECRET": "password", "host=/run&requirepeer=postgres": "directory",
		"requiressl=1&sslmode=disable": "contradicts", "sslcrl=f": "sslrootcert", "ssl_min_protocol_version=1.3": "TLSv1.3",
		"ssl_max_protocol_version=TLSv1.1": "below", "hostaddr=db": "IP addresses", "hostaddr=::1,::1": "one address for each",
	} {
		_, err := parseURL("postgres://ann@a/db?"+params, "")
		require.ErrorContains(t, err, want, params)
		require.NotContains(t, err.Error(), "SECRET")
	}
	for url, want := range map[string]string{
		"/db?hostaddr=127.0.0.2,::1":         "127.0.0.2:5432,[::1]:5432",
		"a:1,a:2/db?hostaddr=127.0.0.2,::1&": "127.0.0.2:1,[::1]:2",
		"a,b/db?hostaddr=,::1&sslmode=allow": "a:5432,[::1]:5432",
	} {
		target, err := parseURL("postgres://"+url, "")
		require.NoError(t, err, url)
		require.Equal(t, "postgres://"+want+"/db", target.String())
	}

	t.Setenv("PGHOSTADDR", "127.0.0.2")
	t.Setenv("PGREQUIRESSL", "1")
	t.Setenv("PGSSLMINPROTOCOLVERSION", "TLSv1.3")
	for url, name := range map[string]string{"postgres:///db": "", "postgres://a/db": "a"} {
		target, err := parseURL(url, "")
		require.NoError(t, err)
		c := target.config
		require.Equal(t, []any{"127.0.0.2", name, uint16(tls.VersionTLS13), 0}, []any{c.Host, c.TLSConfig.ServerName, c.TLSConfig.MinVersion, len(c.Fallbacks)})
	}
	t.Setenv("PGGSSENCMODE", "require")
	_, err := parseURL("postgres://a/db", "")
	require.ErrorContains(t, err, "PGGSSENCMODE")
}
