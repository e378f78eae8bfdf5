//go:build integration

package postgres

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// attempt makes the calls of one request.
type attempt struct {
	q      *operation.Request
	id     string
	got    operation.Record
	result []byte
}

// attempts also makes the groups of p wait for ever, so that a test does not depend on the machine's speed.
func (s *scene) attempts(p *Store, names ...string) (all []*attempt) {
	require.NoError(s, p.create(s.Context()))
	p.grouped = p.requests.Grouped(time.Hour)
	for _, name := range names {
		all = append(all, &attempt{q: request(p, operation.Hold, name), id: operation.NewID(), result: []byte(name)})
	}
	return all
}

func (a *attempt) claim(ctx context.Context) (err error) {
	a.got, err = a.q.Store.Claim(ctx, a.q, operation.Attempt{ID: a.id})
	return err
}

func (a *attempt) complete(ctx context.Context) error {
	return a.q.Store.Complete(ctx, a.q, a.got, a.result)
}

// waiter tells when a call begins to wait.
type waiter struct {
	context.Context
	waits func()
}

func (w waiter) Done() <-chan struct{} {
	w.waits()
	return w.Context.Done()
}

// startCall returns when the call waits. The function that it returns waits for the call's end.
func startCall(ctx context.Context, call func(context.Context) error) func() error {
	waits, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- call(waiter{ctx, sync.OnceFunc(func() { close(waits) })}) }()
	<-waits
	return func() error { return <-ended }
}

// inGroup takes all connections while the calls arrive, so they form one group.
func (s *scene) inGroup(p *Store, calls ...func(context.Context) error) (ends []func() error) {
	defer s.takeConnections(p)()
	return s.inWaitingGroup(p, calls...)
}

func (s *scene) takeConnections(p *Store) (free func()) {
	var taken []*sql.Conn
	for range p.pool.size {
		conn, err := p.db.Conn(s.Context())
		assert.NoError(s, err)
		taken = append(taken, conn)
	}
	return func() {
		for _, conn := range taken {
			conn.Close()
		}
	}
}

// inWaitingGroup needs a pool without a free connection.
func (s *scene) inWaitingGroup(p *Store, calls ...func(context.Context) error) (ends []func() error) {
	first, leave := context.WithCancel(s.Context())
	var others []func() error
	for i := range 8 { // the first few calls of each kind go alone
		other := &attempt{q: request(p, operation.Hold, fmt.Sprint("other ", i))}
		others = append(others, startCall(first, other.claim), startCall(first, other.complete))
	}
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	s.Cleanup(cancel)
	for _, call := range calls {
		ends = append(ends, startCall(ctx, call))
	}
	leave()
	for _, end := range others {
		assert.ErrorIs(s, end(), context.Canceled)
	}
	return ends
}

func (s *scene) succeed(ends ...func() error) {
	s.Helper()
	for _, end := range ends {
		require.NoError(s, end())
	}
}

// commits returns how many transactions have written the present rows of the attempts.
func (s *scene) commits(of ...*attempt) (n int) {
	var names []string
	for _, a := range of {
		names = append(names, s.owner.requests.RowKey(a.q.Key))
	}
	require.NoError(s, s.owner.db.QueryRow(`SELECT count(DISTINCT xmin::text) FROM hapax_httpidem WHERE key = ANY($1)`, names).Scan(&n))
	return n
}

// A group makes one commit, and writes the same rows as its calls would alone.
func groups(s *scene) {
	const options = "connect_timeout=60&pool_max_conns=2&table=groups.hapax_httpidem"
	for way, url := range map[string]string{
		"direct": s.server.URL() + "&" + options, "bouncer": s.server.StartBouncer(s) + "?" + options,
		"simple": s.server.URL() + "&default_query_exec_mode=simple_protocol&" + options,
		"exec":   s.server.URL() + "&default_query_exec_mode=exec&" + options,
	} {
		p := s.openURL(url)
		all := s.attempts(p, way+`"a\`, way+"{b}", way+"c,NULL", way+"done", way+"left", way+`"a\`)
		a, b, c, done, left, twin := all[0], all[1], all[2], all[3], all[4], all[5]
		b.q.Mode, c.q.Mode, c.q.Retention, c.q.Fingerprint = operation.Lease, operation.Strict, 5*time.Hour, "NULL"
		a.result, b.result, c.result = []byte("\x00\xff\"\\"), nil, []byte{}
		s.end(s.begin(p, operation.Hold, way+"done", operation.Run), operation.Finished, []byte("paid"))

		ends := s.inGroup(p, a.claim, b.claim, c.claim, done.claim, func(ctx context.Context) error {
			defer ctx.Done() // for startCall
			gone, leave := context.WithCancel(context.Background())
			leave()
			return left.claim(gone)
		})
		s.succeed(ends[:4]...)
		require.Equal(s, operation.Refused, operation.KindOf(ends[4]()))
		require.Zero(s, s.commits(left), "a call that has left is not sent")
		require.Equal(s, 1, s.commits(a, b, c), way)
		require.Equal(s, "paid", string(done.got.Result))
		s.sameAsAlone(p, a, b, c)

		twin.got.Token, done.result = "of another attempt", []byte("again")
		ends = s.inGroup(p, b.complete, c.complete, twin.complete, done.complete)
		s.succeed(ends[:2]...)
		require.ErrorIs(s, ends[2](), operation.ErrOwnershipLost)
		require.ErrorIs(s, ends[3](), operation.ErrOwnershipLost)
		require.Equal(s, 1, s.commits(b, c), way)
		s.succeed(s.inGroup(p, a.complete)...)
		s.sameAsAlone(p, a, b, c)
	}

	p := s.openSmall(1)
	a := s.attempts(p, "elsewhere")[0]
	p.options.ID = "of another store" // as behind a pooler, no new connection has checked it
	require.ErrorContains(s, s.inGroup(p, a.claim)[0](), store.ErrOtherStore.Error())
	require.Zero(s, s.commits(a))
}

// sameAsAlone makes the calls of each attempt again for another key, and compares the rows.
func (s *scene) sameAsAlone(p *Store, all ...*attempt) {
	describe := func(a *attempt) []any {
		row, err := p.requests.Get(s.Context(), a.q.Key)
		require.NoError(s, err)
		return []any{row.Kind, a.got.Kind, a.got.Token, a.got.Fence == row.Fence, row.Mode, row.AttemptID, row.Label, row.Fingerprint, row.Result,
			row.Age.Round(time.Hour), row.LeaseLeft.Round(time.Hour), row.TTL.Round(time.Hour)}
	}
	for _, a := range all {
		alone, q := *a, *a.q
		alone.q, q.Key, q.Store = &q, keyOf(q.Key), p.requests
		require.NoError(s, alone.claim(s.Context()))
		grouped := describe(a)
		if grouped[0] == operation.Done {
			require.NoError(s, alone.complete(s.Context()))
		}
		require.Equal(s, describe(&alone), grouped)
	}
}

func (s *scene) openSmall(poolSize int) *Store {
	target := s.target("hapax")
	target.poolSize = poolSize
	p := target.Open(store.Options{})
	s.Cleanup(func() { p.Close() })
	return p
}

// uncommitted runs a statement for the row of an attempt, and leaves the transaction open.
func (s *scene) uncommitted(text string, a *attempt) *sql.Tx {
	tx, err := s.owner.db.BeginTx(s.Context(), nil)
	require.NoError(s, err)
	_, err = tx.Exec(text, s.owner.requests.RowKey(a.q.Key))
	require.NoError(s, err)
	return tx
}

// Only the caller of a locked row waits for it (E6).
func groupWithLocks(s *scene) {
	p := s.openSmall(3)
	all := s.attempts(p, "a", "b", "locked", "c", "d", "locked")
	a, b, locked, c, d, retry := all[0], all[1], all[2], all[3], all[4], all[5]

	tx := s.uncommitted(`INSERT INTO hapax_httpidem VALUES ($1, 'claimed', 't', 1, 9e12, 9e12, 'f')`, locked)
	ends := s.inGroup(p, a.claim, b.claim, locked.claim)
	s.succeed(ends[0], ends[1], tx.Rollback, ends[2])
	require.Equal(s, operation.Granted, locked.got.Kind)

	tx = s.uncommitted(`UPDATE hapax_httpidem SET fence = fence WHERE key = $1`, locked)
	ends = s.inGroup(p, c.claim, d.claim, retry.claim)
	s.succeed(ends...)
	require.Equal(s, operation.Running, retry.got.Kind)
	ends = s.inGroup(p, a.complete, b.complete, locked.complete)
	s.succeed(ends[0], ends[1], tx.Commit, ends[2])
	require.Equal(s, []int{1, 1}, []int{s.commits(c, d), s.commits(a, b)}, "the groups have not failed")
	require.Equal(s, "locked", string(s.begin(p, operation.Hold, "locked", operation.Replay).Result))
}

// createNap makes the function of a trigger, which waits until the table awake has a row.
const createNap = `CREATE TABLE awake (); CREATE FUNCTION nap() RETURNS trigger LANGUAGE plpgsql AS
	'BEGIN WHILE NOT EXISTS (SELECT FROM awake) LOOP PERFORM pg_sleep(0.01); END LOOP; RETURN NEW; END';`

// A row that fails, or never ends, fails only its own caller (E6).
func groupWithBadRow(s *scene) {
	p := s.openSmall(3)
	all := s.attempts(p, "a", "bad", "slow", "b")
	a, bad, slow, b := all[0], all[1], all[2], all[3]
	bad.q.Fingerprint, slow.q.Fingerprint = "\x00", "slow"
	ends := s.inGroup(p, a.claim, bad.claim)
	s.succeed(ends[0])
	require.ErrorContains(s, ends[1](), "0x00")

	s.exec(createNap + `CREATE TRIGGER nap AFTER INSERT ON hapax_httpidem FOR EACH ROW WHEN (NEW.fingerprint = 'slow') EXECUTE FUNCTION nap()`)
	p.grouped = p.requests.Grouped(50 * time.Millisecond)
	b.q.Store, slow.q.Store = p.grouped, p.grouped
	ends = s.inGroup(p, b.claim, slow.claim)
	s.succeed(ends[0])
	s.exec(`INSERT INTO awake DEFAULT VALUES`)
	s.succeed(ends[1])
	require.Equal(s, []operation.Kind{operation.Granted, operation.Granted, operation.Granted}, []operation.Kind{a.got.Kind, b.got.Kind, slow.got.Kind})
}

// The reply to a group is lost after its commit.
func groupInDoubt(s *scene) {
	p, group := s.openSmall(1), "unnest"
	all := s.attempts(p, "a", "b", "c")
	a, b, c := all[0], all[1], all[2]
	s.drop.Store(&group)
	s.succeed(s.inGroup(p, a.claim, b.claim)...)
	require.Nil(s, s.drop.Swap(&group))
	require.Equal(s, []operation.Kind{operation.Granted, operation.Granted}, []operation.Kind{a.got.Kind, b.got.Kind})
	require.ErrorIs(s, s.inGroup(p, a.complete)[0](), operation.ErrSettled)

	// The database is then unreachable. The caller must not conclude that nothing was claimed.
	s.drop.Store(&group)
	dial := p.pool.database.config.DialFunc
	p.pool.database.config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if s.drop.Load() == nil {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		return dial(ctx, network, addr)
	}
	err := s.inGroup(p, c.claim)[0]()
	require.ErrorIs(s, err, syscall.ECONNREFUSED)
	require.Equal(s, operation.NoReply, operation.KindOf(err))
	require.False(s, operation.Unreached(err))

	s.together(20, func(i int) error { // but a group that gets no connection has sent nothing
		if err := (&attempt{q: request(p, operation.Hold, fmt.Sprint(i)), id: "v"}).claim(s.Context()); !operation.Unreached(err) {
			return fmt.Errorf("not unreached: %v", err)
		}
		return nil
	})
}

// A call may have more time than its group has to get a connection, if only because it has come later.
func groupWithoutConnection(s *scene) {
	p := s.openSmall(1)
	a := s.attempts(p, "a")[0]
	p.grouped = p.requests.Grouped(groupLimit)
	a.q.Store = p.grouped
	free, waitsAgain := s.takeConnections(p), make(chan struct{})
	end := s.inWaitingGroup(p, func(ctx context.Context) error {
		var waits atomic.Int32
		next := sync.OnceFunc(func() { close(waitsAgain) })
		defer next()
		return a.claim(waiter{ctx, func() {
			if waits.Add(1) > 1 { // the first wait is that for the group
				next()
			}
		}})
	})[0]
	<-waitsAgain
	free()
	s.succeed(end)
	require.Equal(s, operation.Granted, a.got.Kind)
}

// Rows change after the statement of a group has taken its snapshot, and before it reaches them.
func groupOvertaken(s *scene) {
	p := s.openSmall(3)
	all := s.attempts(p, "a", "renewed", "taken", "z")
	var results []func(context.Context) error
	for _, a := range all {
		require.NoError(s, a.claim(s.Context()))
		results = append(results, a.complete)
	}
	renewed, taken := all[1], all[2]
	s.exec(createNap + `CREATE TRIGGER nap BEFORE UPDATE OF state ON hapax_httpidem EXECUTE FUNCTION nap()`)
	ends := s.inGroup(p, results...)
	s.await(func() (naps bool) {
		assert.NoError(s, s.owner.db.QueryRow(`SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query LIKE 'UPDATE%unnest%'`).Scan(&naps))
		return naps
	})
	require.NoError(s, p.requests.Renew(s.Context(), renewed.q, renewed.got, time.Hour))
	require.NoError(s, s.uncommitted(`UPDATE hapax_httpidem SET token = 'of another attempt' WHERE key = $1`, taken).Commit())
	s.exec(`INSERT INTO awake DEFAULT VALUES`)

	s.succeed(ends[0], ends[1], ends[3])
	require.ErrorIs(s, ends[2](), operation.ErrOwnershipLost)
	require.Equal(s, 1, s.commits(all[0], renewed, all[3]))
	taken.result = nil
	for _, a := range all {
		row, err := p.requests.Get(s.Context(), a.q.Key)
		require.NoError(s, err)
		require.Equal(s, a.result, row.Result)
	}
}

// Each key is claimed twice in each of two gateways, all at once. One claim gets it, and all later ones get its result.
func overlappingGroups(s *scene) {
	const keys, copies = 100, 4
	for _, level := range []string{"read%20committed", "repeatable%20read", "serializable"} {
		url := s.server.URL() + "&connect_timeout=60&pool_max_conns=3&table=overlapping_groups.hapax_httpidem&default_transaction_isolation=" + level
		gateways := []*Store{s.openURL(url), s.openURL(url)}
		var all []*attempt
		for i := range keys * copies {
			p, name := gateways[i%2], fmt.Sprint(level, i/copies)
			require.NoError(s, p.create(s.Context()))
			result := bytes.Repeat(fmt.Append(nil, i, " "), 1+i%11*500) // some are too long for a group
			all = append(all, &attempt{q: request(p, operation.Hold, name), id: operation.NewID(), result: result})
		}
		s.together(len(all), func(i int) error { return all[i].claim(s.Context()) })
		var owners []*attempt
		for same := range slices.Chunk(all, copies) {
			granted := slices.DeleteFunc(slices.Clone(same), func(a *attempt) bool { return a.got.Kind == operation.Running })
			require.Len(s, granted, 1, level)
			owners = append(owners, granted[0])
		}
		s.together(keys, func(i int) error { return owners[i].complete(s.Context()) })
		s.together(len(all), func(i int) error { return all[i].claim(s.Context()) })
		for i, a := range all {
			require.Equal(s, owners[i/copies].result, a.got.Result, level)
		}
	}
}
