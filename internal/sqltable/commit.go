package sqltable

import (
	"context"
	"math/rand/v2"
	"time"
)

// These are conditions for statements of PostgreSQL.
const (
	// Durable is always true. It makes the transaction's commit wait for the disk and for the synchronous standby,
	// whatever the defaults are. PostgreSQL reports a cancelled wait only in a warning, so it turns warnings on too.
	// It is a part of each statement, because PgBouncer keeps no setting of a session.
	Durable = `set_config('synchronous_commit', 'on', true) <> set_config('client_min_messages', 'warning', true)`

	// AtLeastDurable is Durable for a transaction that may be the user's: it keeps remote_apply and the notices.
	// PostgreSQL takes about twice as long to plan it.
	AtLeastDurable = `set_config('synchronous_commit', CASE current_setting('synchronous_commit') WHEN 'remote_apply' THEN 'remote_apply' ELSE 'on' END, true)
  <> set_config('client_min_messages', replace(current_setting('client_min_messages'), 'error', 'warning'), true)`

	// Replicated ends a SELECT whose last clause is WHERE. Its commit then waits until the synchronous standby has the rows.
	//
	// A row is visible before the standby has it if its writer's wait was cancelled, or if PostgreSQL has restarted. Only a
	// transaction that writes to the log waits, and the weakest row lock is the smallest such write. It blocks no update.
	// Without a synchronous standby, the SELECT finds no row and writes nothing.
	Replicated = ` AND current_setting('synchronous_standby_names') <> '' AND ` + Durable + ` FOR KEY SHARE`
)

const serializationFailure = "40001"

// Retry calls transaction again after each serialization failure, until ctx ends. Our statements are written for READ
// COMMITTED. A database may have a stricter default, and a single statement cannot choose its isolation level.
func Retry(ctx context.Context, transaction func() error) error {
	const longestPause = 50 * time.Millisecond
	for pause := time.Millisecond; ; pause = min(2*pause, longestPause) {
		err := transaction()
		if State(err) != serializationFailure {
			return err
		}
		select {
		case <-time.After(rand.N(pause)):
		case <-ctx.Done():
			return err
		}
	}
}
