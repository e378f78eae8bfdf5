package pginbox

import (
	"cmp"
	"context"

	"github.com/jackc/pgx/v5"
)

// GroupOfRoute implements inbox.Store.
func (*Store) GroupOfRoute(string) string { return "" }

// heartbeatSQL returns the routes that it has skipped. If it waited for one row, it would keep those of all others locked.
const heartbeatSQL = `
WITH renewed AS (
	UPDATE hapax_inbox_routes SET attended = ` + nowMicro + ` WHERE route = ANY (ARRAY(
		SELECT route FROM hapax_inbox_routes WHERE route = ANY ($1::bytea[])` + skipLocked + `)) RETURNING route
), added AS (
	INSERT INTO hapax_inbox_routes (route, attended) SELECT r, ` + nowMicro + ` FROM unnest($1::bytea[]) r
	WHERE NOT EXISTS (SELECT FROM hapax_inbox_routes WHERE route = r) ORDER BY r ON CONFLICT DO NOTHING RETURNING route
)
SELECT unnest($1::bytea[]) EXCEPT SELECT route FROM renewed EXCEPT SELECT route FROM added`

// Heartbeat implements inbox.Store.
func (s *Store) Heartbeat(ctx context.Context, routes ...string) error {
	skipped, err := s.queryRoutes(ctx, heartbeatSQL, routes)
	for _, route := range skipped { // usually a turn has the row for a moment
		b := begin()
		limitLockWaits(b, s.silenceLimit/4)
		b.Queue(`UPDATE hapax_inbox_routes SET attended = `+nowMicro+` WHERE route = $1`, []byte(route))
		err = cmp.Or(err, s.commit(ctx, b))
	}
	return err
}

// Backlogged implements inbox.Store.
func (s *Store) Backlogged(ctx context.Context, routes ...string) ([]string, error) {
	if len(routes) > 0 {
		s.endSilentSessions(ctx, routes[0], nil)
	}
	return s.queryRoutes(ctx, `SELECT r FROM unnest($1::bytea[]) r, LATERAL (
		SELECT FROM hapax_inbox_events WHERE state = 'waiting' AND route = r ORDER BY received DESC LIMIT 1) e`, routes)
}

// queryRoutes runs a statement that takes a list of routes, and returns one.
func (s *Store) queryRoutes(ctx context.Context, sql string, routes []string) ([]string, error) {
	var found [][]byte
	b := begin()
	b.Queue(sql, asBytes(routes)).Query(func(rows pgx.Rows) (err error) {
		found, err = pgx.CollectRows(rows, pgx.RowTo[[]byte])
		return err
	})
	if err := s.commit(ctx, b); err != nil {
		return nil, err
	}
	return column(found, func(route []byte) string { return string(route) }), nil
}
