package store

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net"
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
	config   *pgx.ConnConfig
	table    string
	poolSize int
}

const readOnlyTransaction = "25006"

var (
	passwordInURL = regexp.MustCompile(`^[^:/?]*:[^/?]+@|[?&]password=[^&]`)
	escapedColon  = regexp.MustCompile(`^[^:/?]*%3[aA][^:/?]*@`)
	// libpqOnly matches the parameters of libpq that pgx would send to the server, which refuses them. Go turns
	// keepalives on by itself, and each call has a deadline.
	libpqOnly = regexp.MustCompile(`^(keepalives.*|tcp_user_timeout|sslcompression|gssencmode|load_balance_hosts|fallback_application_name)$`)
)

// parsePostgres reads what follows postgres:// in a URL of libpq.
func (t *Target) parsePostgres(rest string) error {
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		if strings.ContainsAny(rest[:at], "/?") { // a part of the password would be taken for the host, and be shown
			return errEscapes
		}
		rest = strings.ReplaceAll(rest[:at], "@", "%40") + rest[at:]
	}
	config, err := pgx.ParseConfig("postgres://" + rest)
	if err != nil {
		return withoutURL(err)
	}
	// After these two mistakes, the password would be part of the database or user name, which logs and errors show.
	if strings.Contains(strings.ToLower(config.Database), "password=") {
		return errors.New("the options must follow a question mark: /DATABASE?password=PASSWORD")
	}
	if escapedColon.MatchString(rest) {
		return errors.New("do not escape the colon before the password. If the user's name has a colon, give it as ?user=NAME")
	}
	if t.password != "" && !passwordInURL.MatchString(rest) {
		config.Password = t.password
	}
	t.postgres, t.user, t.password = &database{config: config}, config.User, config.Password
	hosts := append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port}}, config.Fallbacks...)
	for _, h := range hosts {
		t.addrs = append(t.addrs, net.JoinHostPort(h.Host, strconv.Itoa(int(h.Port))))
	}
	t.addrs = slices.Compact(t.addrs) // a host is there twice, with TLS and without
	t.postgres.setDefaults(rest)
	return t.postgres.takeOptions()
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
func (d *database) setDefaults(url string) {
	c := d.config
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, 3*time.Second) // for each host, so that a request has time for the next
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], c.RuntimeParams["fallback_application_name"], "hapax")
	if !strings.Contains(url, "default_query_exec_mode=") { // PgBouncer before 1.24 loses named statements by default
		c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	if c.ValidateConnect == nil && !strings.Contains(url, "target_session_attrs=") && os.Getenv("PGTARGETSESSIONATTRS") == "" {
		c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	// After a failover, a connection may lead to a standby. Closing it makes the next call look for the primary.
	staysOpen := c.OnPgError
	c.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
		return err.Code != readOnlyTransaction && staysOpen(conn, err)
	}
}

// takeOptions removes the parameters that are not for the server.
func (d *database) takeOptions() (err error) {
	params := d.config.RuntimeParams
	if params["gssencmode"] == "require" {
		return errors.New("gssencmode=require is not supported. Use sslmode=verify-full")
	}
	d.table = cmp.Or(params["table"], sqlstore.DefaultRequestTable)
	if d.poolSize, err = strconv.Atoi(cmp.Or(params["pool_max_conns"], strconv.Itoa(defaultPoolSize))); err != nil || d.poolSize < 1 {
		return errors.New("pool_max_conns must be a number from 1")
	}
	maps.DeleteFunc(params, func(name, _ string) bool {
		return name == "table" || name == "pool_max_conns" || libpqOnly.MatchString(name)
	})
	if _, err = sqlstore.NewRequests(new(sql.DB), sqltable.Postgres, d.table); err != nil {
		return fmt.Errorf("option table: %w", err)
	}
	return nil
}

// postgresHint returns the next step after an error of PostgreSQL or its driver. It returns false for other errors.
func postgresHint(err error) (hint string, ours bool) {
	_, connecting := errors.AsType[*pgconn.ConnectError](err)
	switch code := sqltable.State(err); {
	case strings.HasPrefix(code, "28"):
		hint = "Check the user in the URL, the password in the URL or in " + PasswordVariable + ", and pg_hba.conf."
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
