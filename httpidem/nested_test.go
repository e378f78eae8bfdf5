package httpidem

import (
	"database/sql"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The middleware is around a router, and once more around a route.
func TestTwiceAroundAHandler(t *testing.T) {
	t.Parallel()
	c, memory := connect(t, testserver.Start(t).Addr), Memory()
	for name, backends := range map[string][2]Backend{
		"memory":     {memory, memory},
		"strict":     {Strict(c), Strict(c)},
		"lease":      {Lease(c), Lease(c)},
		"two-stores": {Memory(), Strict(c)},
	} {
		route := Config{Route: func(*http.Request) string { return "another fingerprint" }}
		inner, _ := wrapIn(t, backends[1], route, says(201, "done"))
		h, _ := wrapIn(t, backends[0], Config{}, inner.ServeHTTP)
		wantReply(t, send(h, post(name, "a")), 201, "done", false)
		wantReply(t, send(h, post(name, "a")), 201, "done", true)
	}
}

// The middleware around the router takes a PUT by default, although the route has its own.
func TestTwiceWithOtherSettings(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	c := connect(t, testserver.Start(t).Addr)
	for name, x := range map[string]struct {
		outer, inner    Backend
		retention, kept time.Duration
		status          int
	}{
		"a longer retention":  {Hold(c), Hold(c), 7 * day, 7 * day, 201},
		"a shorter retention": {Hold(c), Hold(c), time.Hour, day, 201},
		"a weaker mode":       {Hold(c), Lease(c), 7 * day, 7 * day, 201},
		"a safer mode":        {Lease(c), Hold(c), day, 0, 503},
		"strict outside":      {Strict(c), Hold(c), day, 0, 503},
		"strict inside":       {Hold(c), Strict(c), day, 0, 503},
		"too long for leases": {Lease(c), Lease(c), 7 * day, 0, 503},
	} {
		t.Run(name, func(t *testing.T) {
			prefix := t.Name() + ":"
			inner, _ := wrapIn(t, x.inner, Config{KeyPrefix: prefix, Methods: []string{"PUT"}, Retention: x.retention}, says(201, "done"))
			h, _ := wrapIn(t, x.outer, Config{KeyPrefix: prefix}, inner.ServeHTTP)
			require.Equal(t, x.status, send(h, putWithKey()).StatusCode)
			if x.kept > 0 {
				keys := c.Redis().Keys(t.Context(), prefix+"*}").Val()
				require.Len(t, keys, 1)
				assert.Equal(t, x.kept, c.Redis().PTTL(t.Context(), keys[0]).Val().Round(time.Hour))
			}
		})
	}
}

func TestARefusalOfOuterMiddlewareIsNotStored(t *testing.T) {
	t.Parallel()
	c, config := connect(t, testserver.Start(t).Addr), Config{Profile: Stripe}
	inner, events := wrapIn(t, Hold(c), config, says(201, "never"))
	refusing, _ := wrapIn(t, Lease(c), config, inner.ServeHTTP)
	cured, _ := wrapIn(t, Lease(c), config, says(201, "done"))
	assert.Equal(t, 503, send(refusing, putWithKey()).StatusCode)
	assert.ErrorIs(t, events.first().Err, errWeakerOuter)
	assert.Equal(t, 201, send(cured, putWithKey()).StatusCode)
}

func putWithKey() *http.Request {
	r := post("k", "a")
	r.Method = http.MethodPut
	return r
}

func TestSameRecords(t *testing.T) {
	db, other := sql.OpenDB(&failingDB{}), sql.OpenDB(&failingDB{})
	defer db.Close()
	defer other.Close()
	table, memory := NewSQL(db, Postgres, "").Strict(), Memory()
	assert.True(t, sameRecords(table, NewSQL(db, Postgres, "").Strict()))
	assert.True(t, sameRecords(Moving(table, memory), Moving(table, memory)))
	for _, b := range []Backend{
		NewSQL(db, Postgres, "").Lease(), NewSQL(db, Postgres, "other").Strict(), NewSQL(other, Postgres, "").Strict(),
		memory, Moving(table, memory),
	} {
		assert.False(t, sameRecords(table, b))
		assert.False(t, sameRecords(b, table))
	}
}

// With two clients the inner middleware cannot tell whose record it finds, so it says what is wrong.
func TestTwiceWithTwoClients(t *testing.T) {
	t.Parallel()
	s := testserver.Start(t)
	inner, events := wrapIn(t, Strict(connect(t, s.Addr)), Config{}, says(201, "never"))
	h, _ := wrapIn(t, Strict(connect(t, s.Addr)), Config{}, inner.ServeHTTP)
	wantProblem(t, httpop.StoreUnavailable, send(h, post("k", "a")))
	assert.ErrorIs(t, events.first().Err, errNested)
	wantProblem(t, httpop.NotReplayable, send(h, post("k", "a")))
}

// A gateway passes on the problem in-progress of the service behind it.
func TestInProgressIsNotStored(t *testing.T) {
	service := &bed{T: t, view: oneView(Memory())}
	running := service.beginAs(Config{KeyPrefix: "service:"}, post("", "a"), "k")
	gateway, _ := wrapIn(t, MemoryLease(), Config{}, service.wrap(Config{KeyPrefix: "service:"}, says(201, "never")).ServeHTTP)
	wantProblem(t, httpop.InProgress, send(gateway, post("k", "a")))
	require.NoError(t, running.complete((&stored.Response{Status: 201, Body: []byte("done")}).Encode()))
	wantReply(t, send(gateway, post("k", "a")), 201, "done", true)
}
