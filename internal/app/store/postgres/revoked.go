package postgres

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// rejectRevoked makes c check the server's chain against the certificate revocation lists (CRLs) in a file, and in a
// directory that 'openssl rehash' has prepared. Without either, it takes libpq's default file if that exists.
func rejectRevoked(c *tls.Config, file, dir string) error {
	if file == "" && dir == "" {
		home, _ := os.UserHomeDir()
		file = filepath.Join(home, ".postgresql", "root.crl")
		if _, err := os.Stat(file); err != nil || home == "" || c.RootCAs == nil {
			return nil
		}
	}
	if c.RootCAs == nil {
		return errors.New("a revocation list (sslcrl, sslcrldir) needs the CA's certificate. Add sslrootcert=FILE")
	}
	lists, err := readRevocationLists(file, dir)
	if err != nil {
		return fmt.Errorf("cannot read the revocation lists (sslcrl, sslcrldir): %w", err)
	}
	roots := c.RootCAs
	c.VerifyConnection = func(state tls.ConnectionState) error {
		// Only sslmode=verify-full fills state.VerifiedChains.
		options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, cert := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(cert)
		}
		chains, err := state.PeerCertificates[0].Verify(options)
		for _, chain := range chains {
			err = checkChain(chain, lists)
			if err == nil {
				break
			}
		}
		return err
	}
	return nil
}

func readRevocationLists(file, dir string) (lists []*x509.RevocationList, err error) {
	var files []string
	if dir != "" {
		files, _ = filepath.Glob(filepath.Join(dir, "*.r[0-9]*"))
		if files == nil {
			return nil, fmt.Errorf("%s has none. Run: openssl rehash %[1]s", dir)
		}
	}
	if file != "" {
		files = append(files, file)
	}
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		before := len(lists)
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			if block.Type != "X509 CRL" {
				continue
			}
			list, err := x509.ParseRevocationList(block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("%s: %w. Hapax reads lists of version 2", name, err)
			}
			lists = append(lists, list)
		}
		if len(lists) == before {
			return nil, fmt.Errorf("%s has no list in PEM format", name)
		}
	}
	return lists, nil
}

// checkChain needs a current list from each issuer, as libpq does.
func checkChain(chain []*x509.Certificate, lists []*x509.RevocationList) error {
	for i := range max(len(chain)-1, 1) { // a chain of one is a certificate that has signed itself
		cert, issuer, covered := chain[i], chain[min(i+1, len(chain)-1)], false
		for _, list := range lists {
			if list.CheckSignatureFrom(issuer) != nil {
				continue
			}
			if slices.ContainsFunc(list.RevokedCertificateEntries, func(e x509.RevocationListEntry) bool { return e.SerialNumber.Cmp(cert.SerialNumber) == 0 }) {
				return fmt.Errorf("tls: the certificate %q is revoked", cert.Subject)
			}
			covered = covered || list.NextUpdate.IsZero() || time.Now().Before(list.NextUpdate)
		}
		if !covered {
			return fmt.Errorf("tls: the revocation list of %q is missing or has expired. Check sslcrl and sslcrldir", issuer.Subject)
		}
	}
	return nil
}
