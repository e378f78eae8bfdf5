package program

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/server/tlsfiles"
)

// answerPONG accepts TLS connections with the settings of source, and answers each request
// with PONG. It returns the port.
func answerPONG(t *testing.T, source *tlsfiles.Source) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			c := tls.Server(conn, source.Current())
			if _, err := c.Read(make([]byte, 100)); err == nil {
				_, _ = c.Write([]byte("+PONG\r\n"))
			}
			c.Close()
		}
	}()
	_, port, err := net.SplitHostPort(l.Addr().String())
	require.NoError(t, err)
	return port
}

func TestHealthCheckOverTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	issue(t, dir, "server", "client")
	source := tlsfiles.NewSource((&process{dir: dir}).optionalPath, newLogger(io.Discard, "", loglevel.Notice).printf)
	require.NoError(t, source.Use(config.Default().With("tls-port", "6380").With("tls-auth-clients", "yes").
		With("tls-cert-file", "server.crt").With("tls-key-file", "server.key").With("tls-ca-cert-file", "ca.crt")))
	port := answerPONG(t, source)
	path := func(name string) string { return filepath.Join(dir, name) }
	file := path("hapax.conf")
	renewed := path("renewed.conf") // its certificate is not yet, or no longer, that of the server
	require.NoError(t, os.WriteFile(renewed, []byte("port 0\ntls-port "+port+"\ntls-cert-file "+path("client.crt")+"\ntls-key-file "+path("client.key")+"\n"), 0o600))
	require.NoError(t, os.WriteFile(file, []byte("port 0\ntls-port "+port+"\ntls-cert-file "+path("server.crt")+"\ntls-key-file "+path("server.key")+"\n"), 0o600))

	for _, c := range []struct {
		args []string
		want string // "": healthy
	}{
		{[]string{file}, ""},
		{[]string{file, "--tls-client-cert-file", path("client.crt"), "--tls-client-key-file", path("client.key")}, ""},
		{[]string{file, "--tls-client-cert-file", path("client.crt")}, "TLS needs --key"},
		{[]string{renewed}, "unknown authority"},
		{[]string{renewed, "--tls-ca-cert-file", path("ca.crt")}, ""},
		{[]string{renewed, "--tls-ca-cert-file", path("ca.crt"), "--tls-cert-file", path("gone.crt"), "--tls-client-cert-file", path("client.crt"), "--tls-client-key-file", path("client.key")}, ""},
		{[]string{renewed, "--tls-ca-cert-file", path("ca.crt"), "--tls-key-file", path("server.key")}, "private key does not match"},
		{[]string{"--tls", "--port", port, "--cacert", path("ca.crt"), "--cert", path("client.crt"), "--key", path("client.key"), "--sni", "hapax"}, ""},
		{[]string{"--tls", "--port", port, "--insecure", "--cert", path("client.crt"), "--key", path("client.key")}, ""},
		{[]string{"--tls", "--port", port, "--cacert", path("ca.crt")}, "certificate required"},
		{[]string{"--tls", "--port", port, "--cert", path("client.crt"), "--key", path("client.key")}, "unknown authority. Name the CA with --cacert"},
		{[]string{"--tls", "--port", port, "--cacert", path("client.crt")}, "unknown authority"},
		{[]string{"--tls", "--port", port, "--cacert"}, "cacert"},
		{[]string{"--port", port}, "add --tls"},
	} {
		code, stdout, stderr := run(t, nil, append([]string{"--healthcheck"}, c.args...)...)
		if c.want == "" {
			require.Zero(t, code, "%q: %s", c.args, stderr)
			require.Contains(t, stdout, "PONG")
		} else {
			require.Equal(t, 1, code, "%q", c.args)
			require.Contains(t, stderr, c.want, "%q", c.args)
		}
	}
}
