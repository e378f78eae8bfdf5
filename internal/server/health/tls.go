package health

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/server/tlsfiles"
)

// TLS has the flags of a client about TLS, with the names of redis-cli. Files
// that are not given come from the configuration.
type TLS struct {
	On, Insecure                bool
	Authority, Certificate, Key string
	AuthorityDir, ServerName    string
}

// ClientConfig returns the settings for a client that has only these flags, and no configuration of a server.
func (h TLS) ClientConfig() *tls.Config {
	return h.config(config.Default(), func(path string) string { return path })
}

// config returns the settings for crypto/tls, or nil for a connection without TLS. Like
// redis-cli, it checks who signed the server's certificate, but not its name.
func (h TLS) config(cfg *config.Config, path func(string) string) *tls.Config {
	if !h.On {
		return nil
	}
	c := &tls.Config{ServerName: h.ServerName, InsecureSkipVerify: true}
	if !h.Insecure {
		c.VerifyConnection = func(state tls.ConnectionState) error { return h.verify(state, cfg, path) }
	}
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return h.clientCertificate(cfg, path)
	}
	return c
}

// verify checks the server's certificate.
func (h TLS) verify(state tls.ConnectionState, cfg *config.Config, path func(string) string) error {
	trusted, err := h.trusted(cfg, path)
	if err != nil {
		return err
	}
	options := x509.VerifyOptions{Intermediates: x509.NewCertPool()}
	if trusted != "" {
		options.Roots = x509.NewCertPool()
		options.Roots.AppendCertsFromPEM([]byte(trusted))
	}
	for _, c := range state.PeerCertificates[1:] {
		options.Intermediates.AddCert(c)
	}
	if _, err := state.PeerCertificates[0].Verify(options); err != nil {
		return fmt.Errorf("%w. Name the CA with --cacert, or skip this check with --insecure", err)
	}
	return nil
}

// trusted returns certificates in PEM. The server's certificate must be one of them, or be
// signed by one. They come from --cacert, or else from the configuration: tls-cert-file, and the
// authorities, because the server may still use the certificate before the last renewal. If
// there are none, the system's authorities decide.
func (h TLS) trusted(cfg *config.Config, path func(string) string) (string, error) {
	if h.Authority != "" || h.AuthorityDir != "" {
		return h.namedAuthorities()
	}
	if cfg.Text("tls-cert-file") == "" {
		return "", nil
	}
	files, err := tlsfiles.PathsOf(cfg, path).Read()
	if files.Certificate == "" && files.Authorities == "" {
		return "", err
	}
	return files.Certificate + "\n" + files.Authorities, nil
}

// namedAuthorities returns the certificates of --cacert and --cacertdir. An empty result is an error, because the
// system's authorities would then decide.
func (h TLS) namedAuthorities() (string, error) {
	var inFile, inDir string
	var err error
	if h.Authority != "" {
		inFile, err = tlsfiles.ReadPEM("--cacert", h.Authority)
	}
	if h.AuthorityDir != "" && err == nil {
		inDir, err = tlsfiles.ReadDirectory("--cacertdir", h.AuthorityDir)
	}
	if inFile+inDir == "" && err == nil {
		err = errors.New("--cacert or --cacertdir has no certificate. Name the CA that has signed the server's certificate")
	}
	return inFile + "\n" + inDir, err
}

// clientCertificate returns the certificate for a server that asks for one.
func (h TLS) clientCertificate(cfg *config.Config, path func(string) string) (*tls.Certificate, error) {
	certificate, key, password := h.Certificate, h.Key, ""
	for _, prefix := range []string{"tls-client-", "tls-"} {
		if certificate == "" {
			certificate = path(cfg.Text(prefix + "cert-file"))
			key = path(cfg.Text(prefix + "key-file"))
			password = cfg.Text(prefix + "key-file-pass")
		}
	}
	if certificate == "" {
		return &tls.Certificate{}, nil // none. The server says whether it needs one
	}
	public, err := tlsfiles.ReadPEM("--cert", certificate)
	if err != nil {
		return nil, err
	}
	secret, err := tlsfiles.ReadPEM("--key", key)
	if err != nil {
		return nil, err
	}
	pair, err := tlsfiles.KeyPair(public, secret, password)
	if err != nil {
		return nil, fmt.Errorf("cannot show certificate %s with key %s: %w", certificate, key, err)
	}
	return &pair, nil
}
