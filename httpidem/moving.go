package httpidem

import (
	"cmp"
	"errors"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// Moving returns a backend for a service that moves from one store to another while it runs.
// First deploy Moving(from, to) on every instance. Then wait until Config.Retention has passed, and the
// old store has no unknown outcome. Then deploy the backend to alone. Both stores must be up until then.
// Keep their clocks synchronised, so that fencing tokens keep growing. docs/go.md has the steps.
//
// Only one store is responsible for an operation. An operation that the old store knows stays
// there until it is forgotten. For a new operation, Moving first stores a mark in the old
// store, which says that the operation has moved, and then uses the new store. An instance that
// still uses only the old store answers 503 when it finds the mark. The mark lasts as long as an
// unknown outcome. On a Hapax server that is at most 30 days, or 7 days in strict mode.
func Moving(from, to Backend) Backend {
	older, newer := from.parts(), to.parts()
	b := &backend{
		mode: newer.mode, records: [...]any{older.mode, older.records, newer.mode, newer.records}, server: cmp.Or(newer.server, older.server),
		store: operation.Moving(
			operation.Side{Store: older.store, Mode: older.mode, AnyRetention: older.anyRetention},
			operation.Side{Store: newer.store, Mode: newer.mode}),
		check: func(c *Config) error { return errors.Join(older.usable(c), newer.usable(c)) },
	}
	if older.mode == operation.Lease { // so that Config.Reconcile stays allowed, as it is with the old backend alone
		b.mode = operation.Lease
	}
	return b
}
