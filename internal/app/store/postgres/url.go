package postgres

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// Target says where a PostgreSQL is, and how to use it.
type Target struct {
	url      string // without the scheme
	password string // replaces that of the environment and of the password file

	config   *pgx.ConnConfig // as it was at the start
	table    string
	poolSize int
}

const readOnlyTransaction = "25006"

var (
	passwordInURL = regexp.MustCompile(`^[^:/?]*:[^/?]+@|[?&]password=[^&]`)
	escapedColon  = regexp.MustCompile(`^[^:/?]*%3[aA][^:/?]*@`)
)

// Parse reads what follows postgres:// in a URL of libpq. password is used if the URL has none.
func Parse(rest, password string) (*Target, error) {
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		if strings.ContainsAny(rest[:at], "/?") { // a part of the password would be taken for the host, and be shown
			return nil, store.ErrEscapes
		}
		rest = strings.ReplaceAll(rest[:at], "@", "%40") + rest[at:]
	}
	t := &Target{url: rest}
	if !passwordInURL.MatchString(rest) {
		t.password = password
	}
	var err error
	t.config, err = t.readConfig()
	if err != nil {
		return nil, err
	}
	// After these two mistakes, the password would be part of the database or user name, which logs and errors show.
	if strings.Contains(strings.ToLower(t.config.Database), "password=") {
		return nil, errors.New("the options must follow a question mark: /DATABASE?password=PASSWORD")
	}
	if escapedColon.MatchString(rest) {
		return nil, errors.New("do not escape the colon before the password. If the user's name has a colon, give it as ?user=NAME")
	}
	return t, t.takeOptions()
}

// String returns the addresses, the database and the table, without user and password.
func (t *Target) String() string {
	text := "postgres://" + strings.Join(addresses(t.config), ",") + "/" + t.config.Database
	if t.table != DefaultTable {
		text += "?table=" + t.table
	}
	return text
}

// User returns the name under which PostgreSQL knows this client.
func (t *Target) User() string { return t.config.User }

// Location describes the store for traces. Without the name of a database, PostgreSQL takes that of the user.
func (t *Target) Location() store.Location {
	return store.Location{System: store.PostgreSQL, Database: cmp.Or(t.config.Database, t.config.User)}.At(addresses(t.config))
}

func addresses(c *pgx.ConnConfig) (all []string) {
	for _, h := range hostsOf(c) {
		all = append(all, net.JoinHostPort(h[0].Host, strconv.Itoa(int(h[0].Port))))
	}
	return all
}

// readConfig reads the URL, the environment, and the files that they name.
func (t *Target) readConfig() (*pgx.ConnConfig, error) {
	c, err := pgx.ParseConfig("postgres://" + t.url)
	if err != nil {
		return nil, withoutURL(err)
	}
	params := takeLibpqParameters(c.RuntimeParams)
	if hosts := hostsOf(c); params["hostaddr"] != "" && len(hosts) == 1 && hosts[0].isSocket() {
		// The URL names no host. pgx has chosen a socket, and has left out TLS.
		separator := map[bool]string{false: "?", true: "&"}[strings.Contains(strings.TrimRight(t.url, "?"), "?")]
		c, err = pgx.ParseConfig("postgres://" + strings.TrimRight(t.url, "?&") + separator + "host=" + url.QueryEscape(params["hostaddr"]))
		if err != nil {
			return nil, withoutURL(err)
		}
		params = takeLibpqParameters(c.RuntimeParams)
	}
	hosts := hostsOf(c)
	if err := params.apply(hosts); err != nil {
		return nil, err
	}
	setHosts(c, hosts)
	c.Password = cmp.Or(t.password, c.Password)
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], params["fallback_application_name"], "hapax")
	t.setDefaults(c)
	return c, nil
}

// currentConfig returns the configuration for a new connection. As libpq does, it reads the files again, so that
// passwords and certificates can be rotated.
func (t *Target) currentConfig() (*pgx.ConnConfig, error) {
	now, err := t.readConfig()
	if err != nil {
		return nil, err
	}
	if now.Database != t.config.Database || !slices.Equal(addresses(now), addresses(t.config)) {
		return nil, errors.New("the service file now names another host or database, which may lack the records. Restart to use it")
	}
	// The result must be based on now: pgx keeps the client certificate in a private field, and not in the hosts.
	// The session's parameters and its timeout stay those of the start.
	now.RuntimeParams, now.ConnectTimeout, now.DialFunc = maps.Clone(t.config.RuntimeParams), t.config.ConnectTimeout, t.config.DialFunc
	return now, nil
}

// withoutURL returns the cause in an error of pgx, which quotes the URL.
func withoutURL(err error) error {
	parse, ok := errors.AsType[*pgconn.ParseConfigError](err)
	if !ok || strings.Contains(err.Error(), "failed to parse as URL") {
		return errors.New("write USER:PASSWORD@HOST:PORT/DATABASE?NAME=VALUE&NAME=VALUE after the scheme, with % as %25 and a space as %20")
	}
	parse.ConnString = ""
	return errors.New(strings.TrimPrefix(parse.Error(), "cannot parse ``: "))
}

// setDefaults sets what the URL leaves open.
func (t *Target) setDefaults(c *pgx.ConnConfig) {
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, 3*time.Second) // for each host, so that a request has time for the next
	if !t.choosesExecMode() {                                  // PgBouncer before 1.24 loses named statements by default
		c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	if c.ValidateConnect == nil && !strings.Contains(t.url, "target_session_attrs=") && os.Getenv("PGTARGETSESSIONATTRS") == "" {
		c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
}

// choosesExecMode reports whether the URL says how statements are sent.
func (t *Target) choosesExecMode() bool { return strings.Contains(t.url, "default_query_exec_mode=") }

// takeOptions removes the parameters that are not for the server.
func (t *Target) takeOptions() (err error) {
	params := t.config.RuntimeParams
	t.table = cmp.Or(params["table"], sqlstore.DefaultRequestTable)
	t.poolSize, err = strconv.Atoi(cmp.Or(params["pool_max_conns"], strconv.Itoa(defaultPoolSize)))
	if err != nil || t.poolSize < 1 {
		return errors.New("pool_max_conns must be a number from 1")
	}
	delete(params, "table")
	delete(params, "pool_max_conns")
	_, err = sqlstore.NewRequests(new(sql.DB), sqltable.Postgres, t.table)
	if err != nil {
		return fmt.Errorf("option table: %w", err)
	}
	return nil
}
