package store

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/pemfile"
)

// Forms describes the URLs that Parse accepts, for help texts.
const Forms = `  redis://[USER:PASSWORD@]HOST[:PORT][/DB]    one server, or a leader-port
  redis+sentinel://HOST,HOST,HOST[/DB]        a cluster; ?master=NAME, default mymaster
  redis+cluster://HOST,HOST,HOST              a cluster with cluster-enabled yes
  rediss://HOST?ca=FILE&cert=FILE&key=FILE    TLS; also rediss+sentinel, rediss+cluster
  unix://[USER:PASSWORD@]/PATH[?db=DB]        a Unix socket
  postgres://[USER:PASSWORD@]HOST/DATABASE    PostgreSQL, with the parameters of libpq`

type kind int

const (
	single kind = iota
	socket
	sentinel
	cluster
	postgresql
)

var schemes = map[string]kind{
	"redis": single, "rediss": single, "unix": socket,
	"redis+sentinel": sentinel, "rediss+sentinel": sentinel,
	"redis+cluster": cluster, "rediss+cluster": cluster,
	"postgres": postgresql, "postgresql": postgresql,
}

// Parse reads a URL of one of the Forms. HOST:PORT alone means redis://HOST:PORT. password is used
// if the URL has none.
//
// Its errors quote no part of a URL that it has not understood, because that part may be the
// password. The parsers of net/url and go-redis quote it.
func Parse(text, password string) (*Target, error) {
	scheme, rest, found := strings.Cut(strings.TrimSpace(text), "://")
	if !found {
		scheme, rest = "redis", scheme
	}
	k, known := schemes[scheme]
	if !known {
		return nil, errors.New("the store's URL must begin with redis://, redis+sentinel://, redis+cluster://, the same with rediss for TLS, unix:// or postgres://")
	}
	t := &Target{scheme: scheme, kind: k, password: password}
	if err := t.parse(rest); err != nil {
		return nil, fmt.Errorf("the store's URL: %w", err)
	}
	return t, nil
}

func (t *Target) parse(rest string) error {
	if t.kind == postgresql {
		return t.parsePostgres(rest)
	}
	rest, err := t.cutUser(rest)
	if err != nil {
		return err
	}
	place, rawQuery, _ := strings.Cut(rest, "?")
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return errors.New("the options after ? are malformed: write NAME=VALUE&NAME=VALUE, and % as %25")
	}
	db := take(query, "db")
	if t.kind == socket {
		err = t.setSocket(place)
	} else {
		hosts, path, _ := strings.Cut(place, "/")
		if path != "" {
			db = path
		}
		err = t.setHosts(hosts)
	}
	if err == nil {
		err = t.setDatabase(db)
	}
	if err != nil {
		return err
	}
	return t.setOptions(query)
}

var errEscapes = errors.New("in a password, write / as %2F, ? as %3F and % as %25, or put the password into " + PasswordVariable + "; in a file name or an option, write @ as %40")

// cutUser takes the user and the password from the start of rest.
func (t *Target) cutUser(rest string) (string, error) {
	at := strings.LastIndexByte(rest, '@')
	if at < 0 || t.kind == socket && strings.HasPrefix(rest, "/") {
		return rest, nil
	}
	rawUser, rawPassword, _ := strings.Cut(rest[:at], ":")
	user, userErr := url.PathUnescape(rawUser)
	password, passwordErr := url.PathUnescape(rawPassword)
	if userErr != nil || passwordErr != nil || strings.ContainsAny(rest[:at], "/?") {
		return "", errEscapes
	}
	if t.user = user; password != "" {
		t.password = password
	}
	if user != "" && t.password == "" {
		// go-redis would not log in. Nor can we tell a user from a password without its colon.
		return "", errors.New("there is a user without a password: write USER:PASSWORD@ or :PASSWORD@, or set " + PasswordVariable)
	}
	return rest[at+1:], nil
}

func (t *Target) setSocket(place string) error {
	path, err := url.PathUnescape(place)
	if err != nil || !strings.HasPrefix(path, "/") {
		return errors.New("unix:// needs an absolute path, as in unix:///run/hapax/hapax.sock")
	}
	t.addrs = []string{path}
	return nil
}

func (t *Target) setHosts(hosts string) error {
	for addr := range strings.SplitSeq(hosts, ",") {
		if !strings.Contains(addr, ":") || strings.HasSuffix(addr, "]") {
			addr += ":6379"
		}
		host, port, err := net.SplitHostPort(addr)
		if n, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil || n == 0 || host == "" || strings.ContainsAny(host, " =") {
			return errors.New("an address must be HOST, HOST:PORT or [IPv6]:PORT, with a port from 1 to 65535")
		}
		t.addrs = append(t.addrs, addr)
	}
	if t.kind == single && len(t.addrs) > 1 {
		return fmt.Errorf("several addresses need %s+sentinel:// or %[1]s+cluster://", t.scheme)
	}
	return nil
}

func (t *Target) setDatabase(db string) error {
	if db == "" {
		return nil
	}
	n, err := strconv.ParseUint(db, 10, 31)
	switch {
	case err != nil:
		return errors.New("the database must be a number")
	case n != 0 && t.kind == cluster:
		return errors.New("with cluster-enabled yes there is only database 0")
	}
	t.db = int(n)
	return nil
}

func (t *Target) setOptions(query url.Values) (err error) {
	if t.kind == sentinel {
		if t.master = take(query, "master"); t.master == "" {
			t.master = "mymaster"
		}
	}
	if strings.HasPrefix(t.scheme, "rediss") {
		if t.tls, err = tlsConfig(take(query, "ca"), take(query, "cert"), take(query, "key")); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch name {
		case "ca", "cert", "key":
			return fmt.Errorf("the option %s needs TLS: begin the URL with rediss", name)
		case "master":
			return errors.New("the option master needs redis+sentinel:// or rediss+sentinel://")
		}
	}
	if len(query) > 0 {
		return errors.New("unknown option: there are db, master, ca, cert and key")
	}
	return nil
}

// take removes an option from query and returns its value.
func take(query url.Values, name string) string {
	defer query.Del(name)
	return query.Get(name)
}

// tlsConfig leaves ServerName empty, so that each node is verified under its own address.
func tlsConfig(caFile, certFile, keyFile string) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if caFile != "" {
		var err error
		if config.RootCAs, _, err = pemfile.Authorities(caFile); err != nil {
			return nil, fmt.Errorf("option ca: %w", err)
		}
	}
	if (certFile == "") != (keyFile == "") {
		return nil, errors.New("a client certificate needs both options, cert and key")
	}
	if certFile != "" {
		pair, _, err := pemfile.KeyPair(certFile, keyFile)
		if err != nil {
			return nil, fmt.Errorf("options cert and key: %w", err)
		}
		config.Certificates = []tls.Certificate{*pair}
	}
	return config, nil
}
