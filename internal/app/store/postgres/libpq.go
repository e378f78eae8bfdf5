package postgres

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// This file has the parameters of libpq 18 that pgx does not know. pgx would send them to the server, which refuses
// them, and it would ignore their environment variables.

// libpqVariables has the environment variable of each such parameter, or "".
var libpqVariables = map[string]string{
	"hostaddr": "PGHOSTADDR", "fallback_application_name": "", "replication": "",
	"requiressl": "PGREQUIRESSL", "sslcrl": "PGSSLCRL", "sslcrldir": "PGSSLCRLDIR", "sslkeylogfile": "", "requirepeer": "PGREQUIREPEER",
	"ssl_min_protocol_version": "PGSSLMINPROTOCOLVERSION", "ssl_max_protocol_version": "PGSSLMAXPROTOCOLVERSION",
	"gssencmode": "PGGSSENCMODE", "gssdelegation": "PGGSSDELEGATION", "scram_client_key": "", "scram_server_key": "",
	"oauth_issuer": "", "oauth_client_id": "", "oauth_client_secret": "", "oauth_scope": "",

	// These are ignored. Go turns keepalives on by itself, each call has a deadline, and only one host is the primary.
	"keepalives": "", "keepalives_idle": "", "keepalives_interval": "", "keepalives_count": "", "tcp_user_timeout": "",
	"load_balance_hosts": "", "sslcompression": "", "gsslib": "",
}

const (
	noOAuth    = "Log in with a password or a client certificate"
	noSCRAMKey = "Give the password itself"
)

// libpqRefusals has the parameters that are refused, unless they are empty or ask for nothing.
var libpqRefusals = map[string]struct {
	harmless []string
	remedy   string
}{
	"gssencmode":       {[]string{"disable", "prefer"}, "Use sslmode=verify-full"},
	"gssdelegation":    {[]string{"0"}, "Hapax has no Kerberos credentials to pass on"},
	"replication":      {[]string{"0", "false", "off", "no"}, "Hapax needs an ordinary connection"},
	"sslkeylogfile":    {nil, "Hapax does not write the keys of its connections"},
	"scram_client_key": {nil, noSCRAMKey}, "scram_server_key": {nil, noSCRAMKey},
	"oauth_issuer": {nil, noOAuth}, "oauth_client_id": {nil, noOAuth}, "oauth_client_secret": {nil, noOAuth}, "oauth_scope": {nil, noOAuth},
}

// libpqParameters are the values of libpqVariables. Errors name no value, because some are secrets.
type libpqParameters map[string]string

// takeLibpqParameters removes them from the parameters for the server.
func takeLibpqParameters(forServer map[string]string) libpqParameters {
	p := libpqParameters{}
	for name, variable := range libpqVariables {
		value, given := forServer[name]
		if !given && variable != "" {
			value = os.Getenv(variable)
		}
		p[name] = value
		delete(forServer, name)
	}
	if forServer["client_encoding"] == "auto" { // only libpq knows this value
		delete(forServer, "client_encoding")
	}
	return p
}

// spell returns how the user may have given a parameter.
func spell(name string) string {
	if variable := libpqVariables[name]; variable != "" {
		return name + " (or " + variable + ")"
	}
	return name
}

// host is one server of the URL. With sslmode=prefer or allow it has two attempts, with TLS and without.
type host []*pgconn.FallbackConfig

func (h host) isSocket() bool {
	network, _ := pgconn.NetworkAddress(h[0].Host, h[0].Port)
	return network == "unix"
}

func hostsOf(c *pgx.ConnConfig) (hosts []host) {
	for _, attempt := range append([]*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port, TLSConfig: c.TLSConfig}}, c.Fallbacks...) {
		if n := len(hosts) - 1; n >= 0 && len(hosts[n]) == 1 && hosts[n][0].Host == attempt.Host && (hosts[n][0].TLSConfig == nil) != (attempt.TLSConfig == nil) {
			hosts[n] = append(hosts[n], attempt)
		} else {
			hosts = append(hosts, host{attempt})
		}
	}
	return hosts
}

func setHosts(c *pgx.ConnConfig, hosts []host) {
	all := slices.Concat(hosts...)
	c.Host, c.Port, c.TLSConfig, c.Fallbacks = all[0].Host, all[0].Port, all[0].TLSConfig, all[1:]
}

// apply changes the hosts as the parameters say.
func (p libpqParameters) apply(hosts []host) error {
	for name, r := range libpqRefusals {
		if p[name] != "" && !slices.Contains(r.harmless, p[name]) {
			return fmt.Errorf("%s is not supported with this value. %s", spell(name), r.remedy)
		}
	}
	if err := p.setAddresses(hosts); err != nil {
		return err
	}
	for i, h := range hosts {
		if h.isSocket() && p["requirepeer"] != "" {
			return fmt.Errorf("%s is not supported. Keep the socket in a directory that only PostgreSQL can write, and remove the parameter", spell("requirepeer"))
		}
		if !h.isSocket() && strings.HasPrefix(p["requiressl"], "1") {
			hosts[i] = slices.DeleteFunc(h, func(a *pgconn.FallbackConfig) bool { return a.TLSConfig == nil })
			if len(hosts[i]) == 0 {
				return fmt.Errorf("%s contradicts sslmode=disable. Remove one of them", spell("requiressl"))
			}
		}
		for _, attempt := range hosts[i] {
			if err := p.restrict(attempt.TLSConfig); err != nil {
				return err
			}
		}
	}
	return nil
}

// setAddresses applies hostaddr. The host's name still finds the password, and must match the certificate.
func (p libpqParameters) setAddresses(hosts []host) error {
	if p["hostaddr"] == "" {
		return nil
	}
	addresses := strings.Split(p["hostaddr"], ",")
	if len(addresses) != len(hosts) {
		return fmt.Errorf("%s needs one address for each host, and has %d for %d", spell("hostaddr"), len(addresses), len(hosts))
	}
	for i, address := range addresses {
		if _, err := netip.ParseAddr(address); address != "" && (err != nil || hosts[i].isSocket()) {
			return fmt.Errorf("%s must have IP addresses without ports, for hosts that are no Unix sockets", spell("hostaddr"))
		}
		for _, attempt := range hosts[i] {
			attempt.Host = cmp.Or(address, attempt.Host)
		}
	}
	return nil
}

var tlsVersions = map[string]uint16{"": 0, "tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}

// restrict applies the versions of TLS and the revocation lists. c is nil for an attempt without TLS.
func (p libpqParameters) restrict(c *tls.Config) error {
	if c == nil {
		return nil
	}
	for name, version := range map[string]*uint16{"ssl_min_protocol_version": &c.MinVersion, "ssl_max_protocol_version": &c.MaxVersion} {
		var known bool
		*version, known = tlsVersions[strings.ToLower(p[name])]
		if !known {
			return fmt.Errorf("%s must be TLSv1, TLSv1.1, TLSv1.2 or TLSv1.3", spell(name))
		}
	}
	if c.MaxVersion != 0 && c.MaxVersion < cmp.Or(c.MinVersion, tls.VersionTLS12) {
		return errors.New("ssl_max_protocol_version is below ssl_min_protocol_version, whose default is TLSv1.2")
	}
	return rejectRevoked(c, p["sslcrl"], p["sslcrldir"])
}
