package store

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

const (
	// defaultPoolSize lets eight gateways share the 100 connections that PostgreSQL allows by default.
	defaultPoolSize = 10
	idleTime        = 5 * time.Minute
	lifetime        = 30 * time.Minute // so that a connection follows a change in DNS

	tooManyConnections = "53300"
)

// pool has the connections to PostgreSQL. Each statement may reach another backend, as behind PgBouncer in
// transaction mode. So statements use no session state, and none is prepared under a name.
type pool struct {
	driver.Connector
	db   *sql.DB
	size int

	mu    sync.Mutex
	limit int // below size after PostgreSQL has refused a connection
}

func newPool(config *pgx.ConnConfig, size int) *pool {
	p := &pool{Connector: stdlib.GetConnector(*config), size: size}
	p.db = sql.OpenDB(p)
	p.db.SetConnMaxIdleTime(idleTime)
	p.db.SetConnMaxLifetime(lifetime)
	p.restore()
	return p
}

// Connect implements driver.Connector. If PostgreSQL has too many connections, the pool shrinks to those that it has.
// ErrBadConn makes database/sql try again, so the caller waits for one of them.
func (p *pool) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := p.Connector.Connect(ctx)
	if sqltable.State(err) != tooManyConnections {
		return conn, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limit = max(min(p.limit, p.db.Stats().OpenConnections)-1, 1) // the count includes this attempt
	p.db.SetMaxOpenConns(p.limit)
	return nil, operation.Marked{Mark: driver.ErrBadConn, Err: err}
}

// restore lets the pool grow to its size again. It returns an error if the pool had to shrink.
func (p *pool) restore() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.limit != 0 && p.limit < p.size {
		err = fmt.Errorf("PostgreSQL has too many connections to give this gateway %d. Raise max_connections, or lower pool_max_conns in the URL", p.size)
	}
	p.limit = p.size
	p.db.SetMaxOpenConns(p.size)
	p.db.SetMaxIdleConns(p.size)
	return err
}
