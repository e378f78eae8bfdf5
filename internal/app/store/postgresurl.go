package store

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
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

	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// database says where a PostgreSQL is, and how to use it.
type database struct {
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

// parsePostgres reads what follows postgres:// in a URL of libpq.
func (t *Target) parsePostgres(rest string) error {
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		if strings.ContainsAny(rest[:at], "/?") { // a part of the password would be taken for the host, and be shown
			return errEscapes
		}
		rest = strings.ReplaceAll(rest[:at], "@", "%40") + rest[at:]
	}
	d := &database{url: rest}
	if !passwordInURL.MatchString(rest) {
		d.password = t.password
	}
	var err error
	if d.config, err = d.readConfig(); err != nil {
		return err
	}
	// After these two mistakes, the password would be part of the database or user name, which logs and errors show.
	if strings.Contains(strings.ToLower(d.config.Database), "password=") {
		return errors.New("the options must follow a question mark: /DATABASE?password=PASSWORD")
	}
	if escapedColon.MatchString(rest) {
		return errors.New("do not escape the colon before the password. If the user's name has a colon, give it as ?user=NAME")
	}
	t.postgres, t.user, t.password, t.addrs = d, d.config.User, d.config.Password, addresses(d.config)
	return d.takeOptions()
}

func addresses(c *pgx.ConnConfig) (all []string) {
	for _, h := range hostsOf(c) {
		all = append(all, net.JoinHostPort(h[0].Host, strconv.Itoa(int(h[0].Port))))
	}
	return all
}

// readConfig reads the URL, the environment, and the files that they name.
func (d *database) readConfig() (*pgx.ConnConfig, error) {
	c, err := pgx.ParseConfig("postgres://" + d.url)
	if err != nil {
		return nil, withoutURL(err)
	}
	params := takeLibpqParameters(c.RuntimeParams)
	if hosts := hostsOf(c); params["hostaddr"] != "" && len(hosts) == 1 && hosts[0].isSocket() {
		// The URL names no host. pgx has chosen a socket, and has left out TLS.
		separator := map[bool]string{false: "?", true: "&"}[strings.Contains(strings.TrimRight(d.url, "?"), "?")]
		if c, err = pgx.ParseConfig("postgres://" + strings.TrimRight(d.url, "?&") + separator + "host=" + url.QueryEscape(params["hostaddr"])); err != nil {
			return nil, withoutURL(err)
		}
		params = takeLibpqParameters(c.RuntimeParams)
	}
	hosts := hostsOf(c)
	if err := params.apply(hosts); err != nil {
		return nil, err
	}
	setHosts(c, hosts)
	c.Password = cmp.Or(d.password, c.Password)
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], params["fallback_application_name"], "hapax")
	d.setDefaults(c)
	return c, nil
}

// currentConfig returns the configuration for a new connection. As libpq does, it reads the files again, so that
// passwords and certificates can be rotated.
func (d *database) currentConfig() (*pgx.ConnConfig, error) {
	now, err := d.readConfig()
	if err != nil {
		return nil, err
	}
	if now.Database != d.config.Database || !slices.Equal(addresses(now), addresses(d.config)) {
		return nil, errors.New("the service file now names another host or database, which may lack the records. Restart to use it")
	}
	c := d.config.Copy()
	c.User, c.Password = now.User, now.Password
	setHosts(c, hostsOf(now))
	return c, nil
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
func (d *database) setDefaults(c *pgx.ConnConfig) {
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, 3*time.Second) // for each host, so that a request has time for the next
	if !strings.Contains(d.url, "default_query_exec_mode=") {  // PgBouncer before 1.24 loses named statements by default
		c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	if c.ValidateConnect == nil && !strings.Contains(d.url, "target_session_attrs=") && os.Getenv("PGTARGETSESSIONATTRS") == "" {
		c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
}

// takeOptions removes the parameters that are not for the server.
func (d *database) takeOptions() (err error) {
	params := d.config.RuntimeParams
	d.table = cmp.Or(params["table"], sqlstore.DefaultRequestTable)
	if d.poolSize, err = strconv.Atoi(cmp.Or(params["pool_max_conns"], strconv.Itoa(defaultPoolSize))); err != nil || d.poolSize < 1 {
		return errors.New("pool_max_conns must be a number from 1")
	}
	delete(params, "table")
	delete(params, "pool_max_conns")
	if _, err = sqlstore.NewRequests(new(sql.DB), sqltable.Postgres, d.table); err != nil {
		return fmt.Errorf("option table: %w", err)
	}
	return nil
}

// postgresHint returns the next step after an error of PostgreSQL or its driver. It returns false for other errors.
func postgresHint(err error) (hint string, ours bool) {
	const checkLogin = "Check the user in the URL, the password in the URL or in " + PasswordVariable
	_, connecting := errors.AsType[*pgconn.ConnectError](err)
	switch code := sqltable.State(err); {
	case strings.HasPrefix(code, "28"):
		hint = checkLogin + ", and pg_hba.conf."
	case connecting && bouncerRefusesLogin.MatchString(err.Error()):
		hint = checkLogin + ", and PgBouncer's auth_file."
	case connecting && (code == "42704" || strings.Contains(err.Error(), "unsupported startup parameter")):
		hint = "Remove this parameter from the URL and from PGOPTIONS. To change a setting of PostgreSQL, use ALTER ROLE."
	case code == "42P01", code == "42703":
		hint = "Check the database and the option table in the URL. A gateway creates the tables, and 'hapax schema' prints their SQL."
	case code == insufficientPrivilege:
		hint = "The user lacks a permission. docs/operating/postgres.md says which ones it needs."
	case code == readOnlyTransaction, errors.Is(err, pgconn.ErrReadOnlyConnection):
		hint = "This server is read-only. Name the primary, or all servers: postgres://HOST,HOST/DATABASE."
	case connecting && strings.Contains(err.Error(), "x509: "):
		hint = "Check the host, and name the CA's certificate in the URL: ?sslrootcert=FILE"
	default:
		return "", connecting || code != ""
	}
	return hint, true
}
