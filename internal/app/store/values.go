package store

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/leaders"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// Values are a few keys that never expire. They describe the store and its gateways.
type Values interface {
	// Get returns nil if the key has no value. It changes nothing, not even in a database without tables.
	Get(ctx context.Context, key string) ([]byte, error)
	// Swap stores value if the key still has old, which is nil for no value.
	Swap(ctx context.Context, key string, old, value []byte) (swapped bool, err error)
	// Old returns the values of the old store during a move, and otherwise nil.
	Old() Values
}

// ValuePrefix begins the keys of all Values, and IDKey has the id of the store.
const (
	ValuePrefix = "hapax-gateways:"
	IDKey       = ValuePrefix + "store-id"
)

// ErrOtherStore is in the error for a store that lacks the id in the setting store-id.
var ErrOtherStore = errors.New("the store is not the one that store-id names")

// IsDenied reports whether the store's user may not use the Values.
func IsDenied(err error) bool {
	return leader.HasCode(err, "NOPERM") || sqltable.State(err) == insufficientPrivilege
}

// ValuePermissions says what the store's user needs.
const ValuePermissions = "(~" + ValuePrefix + "* +get +set) on a Hapax server, or the table of notes in PostgreSQL"

// otherStore wraps nothing, because go-redis passes on only what the error of a new connection wraps.
type otherStore string

func (why otherStore) Error() string    { return ErrOtherStore.Error() + string(why) }
func (otherStore) Is(target error) bool { return target == ErrOtherStore }

// CheckID takes the result of reading IDKey, and returns nil if the store has the required id (E2).
func CheckID(required string, found []byte, err error) error {
	const advice = "Retries would run again there. Check the URL or the directory, or restore a backup. To begin anew, remove store-id"
	switch why, checked := errors.AsType[otherStore](err); {
	case checked: // a Sentinel client calls the node unreachable
		return why
	case IsDenied(err):
		return otherStore(fmt.Sprintf(", as far as its user can tell: %v. Its user needs %s", err, ValuePermissions))
	case err != nil:
		return err
	case found == nil:
		return otherStore(": it has no id, so it is new or was emptied. " + advice)
	case string(found) != required:
		return otherStore(fmt.Sprintf(": its id is %q. %s", found, advice))
	}
	return nil
}

// idCheck compares the id of the store behind each connection of one client with the setting store-id.
type idCheck struct {
	*Target
	cluster atomic.Uint64 // the id of a cluster with several groups in which the store's id was found, or 0
}

// checkConnection keeps a new connection from being used if the store was replaced, as by a restart on an empty disk.
func (t *idCheck) checkConnection(ctx context.Context, c *redis.Conn) error {
	if t.kind == sentinel && t.db != 0 { // go-redis selects no database where it asks for the leader
		if err := c.Select(ctx, t.db).Err(); err != nil {
			return err
		}
	}
	found, err := valueOf(c.Get(ctx, IDKey))
	if leader.HasCode(err, "MOVED", "CLUSTERDOWN") {
		if report, failed := leaders.Ask(ctx, c); failed == nil && len(report.State.Others()) > 0 {
			return t.checkCluster(ctx, report.State.Cluster, err)
		} else if failed != nil && !leader.Answered(failed) {
			return failed
		}
	}
	if leader.HasCode(err, "MOVED") { // a follower, whose connection takes no writes
		return nil
	}
	return CheckID(t.ID, found, err)
}

// checkCluster is for a node that has refused to read the id, and that may still serve other slots. It follows the
// redirections only once for a cluster, so that the other groups do not depend on the one with the id (E6).
func (t *idCheck) checkCluster(ctx context.Context, cluster slotmap.ID, err error) error {
	if t.cluster.Load() == uint64(cluster) {
		return nil
	}
	const redirections = 3
	var found []byte
	for range redirections {
		if address, moved := redis.IsMovedError(err); moved {
			node := redis.NewClient(&redis.Options{
				Addr: address, Username: t.user, Password: t.password, TLSConfig: t.tls, ContextTimeoutEnabled: true, MaxRetries: -1, DialerRetries: 1,
			})
			found, err = valueOf(node.Get(ctx, IDKey))
			_ = node.Close() // it has only read
		}
	}
	if err = CheckID(t.ID, found, err); err == nil {
		t.cluster.Store(uint64(cluster))
	}
	return err
}

type serverValues struct{ rdb redis.UniversalClient }

func (s server) Values() Values { return serverValues{s.Redis()} }

func valueOf(get *redis.StringCmd) ([]byte, error) {
	value, err := get.Bytes()
	if errors.Is(err, redis.Nil) {
		return nil, nil
	}
	return value, err
}

func (s serverValues) Get(ctx context.Context, key string) (value []byte, err error) {
	err = leader.Follow(ctx, s.rdb, key, func() error {
		value, err = valueOf(s.rdb.Get(ctx, key))
		return err
	})
	return value, err
}

func (s serverValues) Swap(ctx context.Context, key string, old, value []byte) (bool, error) {
	set := []any{"set", key, value, "ifeq", old}
	if old == nil {
		set = []any{"set", key, value, "nx"}
	}
	err := leader.Follow(ctx, s.rdb, key, func() error { return s.rdb.Do(ctx, set...).Err() })
	if errors.Is(err, redis.Nil) {
		return false, nil
	}
	return err == nil, err
}

func (serverValues) Old() Values { return nil }

type postgresValues struct{ *tables }

func (p *postgres) Values() Values { return postgresValues{p.tables} }

func (p postgresValues) Get(ctx context.Context, key string) ([]byte, error) {
	return noteOf(p.notes.Get(ctx, key))
}

const undefinedTable = "42P01"

func noteOf(value []byte, err error) ([]byte, error) {
	if errors.Is(err, pgx.ErrNoRows) || sqltable.State(err) == undefinedTable {
		return nil, nil
	}
	return value, err
}

// checkConnection returns the check of idCheck.checkConnection for PostgreSQL, or nil if no id is required.
func (p *postgres) checkConnection(required string) func(context.Context, *pgx.Conn) error {
	if required == "" {
		return nil
	}
	return func(ctx context.Context, c *pgx.Conn) error {
		var found []byte
		text, name := p.notes.Query(IDKey)
		err := c.QueryRow(ctx, text, name).Scan(&found)
		found, err = noteOf(found, err)
		return CheckID(required, found, err)
	}
}

func (p postgresValues) Swap(ctx context.Context, key string, old, value []byte) (bool, error) {
	if err := p.create(ctx); err != nil {
		return false, err
	}
	return p.notes.Swap(ctx, key, old, value)
}

func (postgresValues) Old() Values { return nil }

type movingValues struct {
	Values
	old Values
}

func (m moving) Values() Values { return movingValues{m.Store.Values(), m.old.Values()} }

func (m movingValues) Old() Values { return m.old }
