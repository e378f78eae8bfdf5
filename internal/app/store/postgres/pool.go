package postgres

import (
	"bufio"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const (
	// defaultPoolSize lets eight gateways share the 100 connections that PostgreSQL allows by default.
	defaultPoolSize = 10
	idleTime        = 5 * time.Minute
	lifetime        = 30 * time.Minute // so that a connection follows a change in DNS

	// A pool without a connection waits for another client to leave. database/sql makes three such rounds.
	crowdedTries, crowdedPause = 5, 100 * time.Millisecond

	pingAfter = time.Second // without use
	pingLimit = time.Second // leaves the caller time for a new connection

	mostStatements = 256 // that a connection keeps prepared. It limits the memory of a backend
)

// pool has the connections to PostgreSQL. Each statement may reach another backend, as behind PgBouncer in
// transaction mode. So statements use no session state, and only a direct connection keeps them prepared.
type pool struct {
	database *Target
	db       *sql.DB
	size     int
	now      func() time.Time // for the age of plans

	pingLimit time.Duration

	preparing preparing

	afterConnect func(context.Context, *pgx.Conn) error // its error refuses a new connection; nil for none

	firstHost atomic.Int64 // the index of the host that a new connection tries first

	mu    sync.Mutex
	limit int // below size after PostgreSQL has refused a connection
}

func newPool(d *Target) *pool {
	p := &pool{database: d, size: d.poolSize, now: time.Now, pingLimit: pingLimit}
	p.db = sql.OpenDB(p)
	p.db.SetConnMaxIdleTime(idleTime)
	p.db.SetConnMaxLifetime(lifetime)
	p.restore()
	return p
}

// Driver implements driver.Connector.
func (*pool) Driver() driver.Driver { return stdlib.GetDefaultDriver() }

// Connect implements driver.Connector. If PostgreSQL or PgBouncer has too many connections, the pool shrinks to those
// that it has. ErrBadConn makes database/sql try again, so the caller waits for one of them.
func (p *pool) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := p.connect(ctx)
	refused := func() bool { return err != nil && tooManyConnections.MatchString(err.Error()) }
	for try := 0; try < crowdedTries && refused() && p.db.Stats().OpenConnections == 1; try++ { // it has none to wait for
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(crowdedPause):
			conn, err = p.connect(ctx)
		}
	}
	if !refused() {
		return conn, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limit = max(min(p.limit, p.db.Stats().OpenConnections)-1, 1) // the count includes this attempt
	p.db.SetMaxOpenConns(p.limit)
	return nil, operation.Marked{Mark: driver.ErrBadConn, Err: err}
}

// connect connects twice when it first meets a pooler, because pgx needs the mode of a connection before it connects.
func (p *pool) connect(ctx context.Context) (driver.Conn, error) {
	conn, err := p.open(ctx, !p.database.choosesExecMode() && !p.preparing.ended.Load())
	if errors.Is(err, errPooler) {
		return p.open(ctx, false)
	}
	return conn, err
}

func (p *pool) open(ctx context.Context, prepares bool) (driver.Conn, error) {
	config, err := p.database.currentConfig()
	if err != nil {
		return nil, err
	}
	if prepares {
		config.DefaultQueryExecMode, config.StatementCacheCapacity = pgx.QueryExecModeCacheStatement, mostStatements
	}
	var established atomic.Bool // a host that fails before that says nothing about the other connections
	dead := func() {
		if established.CompareAndSwap(true, false) {
			p.closeIdle()
		}
	}
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		return pgproto3.NewFrontend(&replies{from: bufio.NewReaderSize(watchedReader{r, dead}, 8<<10)}, w)
	}
	staysOpen := config.OnPgError
	config.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
		if err.Code == readOnlyTransaction { // after a failover, the connections lead to a standby
			dead()
			return false
		}
		if strings.Contains(err.Message, otherStoreMark) {
			err.Message = store.ErrOtherStore.Error() // pgx returns this error only if the connection ends
			return false
		}
		return err.File != syncRepFile && staysOpen(conn, err) // more replies follow a cancelled wait than an error
	}
	hosts, first := hostsOf(config), p.firstHost.Load()
	setHosts(config, slices.Concat(hosts[first:], hosts[:first]))
	began := time.Now()
	conn, err := p.logIn(ctx, config, prepares)
	established.Store(err == nil)
	// A host that drops packets would cost each new connection its connect_timeout, and a renewal may have less time.
	failed := err != nil && !errors.Is(err, errPooler)
	if took := time.Since(began); (took >= config.ConnectTimeout || failed && took >= pingLimit) && config.ValidateConnect != nil {
		p.firstHost.CompareAndSwap(first, (first+1)%int64(len(hosts)))
	}
	return conn, err
}

func (p *pool) logIn(ctx context.Context, config *pgx.ConnConfig, prepares bool) (driver.Conn, error) {
	c := &connection{pool: p, prepares: prepares, planned: p.now()}
	conn, err := stdlib.GetConnector(*config, stdlib.OptionShouldPing(c.failsPing), stdlib.OptionResetSession(c.dropOldPlans)).Connect(ctx)
	if pgconn.Timeout(err) && strings.Contains(err.Error(), "ValidateConnect") {
		err = fmt.Errorf("%w. The login has worked, but no backend is free. If this is PgBouncer, set pool_mode = transaction", err)
	}
	if err != nil {
		return nil, err
	}
	c.driverConn = conn.(*stdlib.Conn)
	if prepares {
		err = p.preparing.checkDirect(ctx, c.Conn().PgConn(), config.ConnectTimeout)
	}
	if err == nil && p.afterConnect != nil {
		err = p.afterConnect(ctx, c.Conn())
	}
	if c.LostStatement(err) {
		err = errPooler
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// closeIdle follows the death of one connection. After a failover the others are half-open too, and each would take a
// whole timeout to show it (E6). Those in use have their own deadlines.
func (p *pool) closeIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.db.SetMaxIdleConns(0)
	p.db.SetMaxIdleConns(p.size)
}

// restore lets the pool grow to its size again. It returns an error if the pool had to shrink.
func (p *pool) restore() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.limit != 0 && p.limit < p.size {
		err = fmt.Errorf("PostgreSQL has too many connections to give this gateway %d. Raise max_connections, or max_client_conn in PgBouncer, or lower pool_max_conns in the URL", p.size)
	}
	p.limit = p.size
	p.db.SetMaxOpenConns(p.size)
	p.db.SetMaxIdleConns(p.size)
	return err
}
