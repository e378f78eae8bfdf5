//go:build integration

package postgres

import (
	"database/sql"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/store/migrate"
	pginbox "github.com/hapaxkv/hapax/internal/app/store/postgres/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// site is a database in which the user app may create tables in public, and the user shop only in its schema.
type site struct {
	*scene
	admin *sql.DB
}

func TestTables(t *testing.T) {
	s := site{scene: &scene{T: t, server: testserver.StartPostgres(t)}}
	s.admin = s.as("hapax", "").db
	s.sql(`CREATE USER app; CREATE USER shop`)
	for _, test := range []struct {
		name string
		run  func(site)
	}{
		{"a schema appears", site.aSchemaAppears}, {"duplicates", site.duplicates}, {"out of sight", site.outOfSight}, {"lost tables", site.lostTables},
		{"first start", site.firstStart}, {"own inboxes", site.ownInboxes}, {"version 1", site.version1}, {"version 1 is shared", site.version1IsShared},
		{"version 1 had no inbox", site.version1HadNoInbox}, {"later version", site.laterVersion}, {"old store", site.oldStore}, {"marks", site.marks},
		{"a period", site.aPeriod}, {"the contract", site.contract}, {"the contract in a migration", site.contractInAMigration},
		{"behind a pooler", site.behindAPooler}, {"beside version 1", site.besideVersion1}, {"lost beside another inbox", site.lostBesideAnotherInbox},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := site{&scene{T: t, server: s.server}, s.admin}
			s.reset()
			test.run(s)
		})
	}
}

func (s site) reset() {
	s.sql(`DROP SCHEMA IF EXISTS public, app, shop, "a.B" CASCADE; CREATE SCHEMA public; GRANT USAGE ON SCHEMA public TO PUBLIC;
		GRANT CREATE ON SCHEMA public TO app; CREATE SCHEMA shop AUTHORIZATION shop`)
}

func (s site) sql(text string) {
	s.Helper()
	_, err := s.admin.Exec(text)
	require.NoError(s, err)
}

func (s site) url(user, options string) *Target {
	target, err := parseURL(strings.Replace(s.server.URL(), "hapax@", user+"@", 1)+"&connect_timeout=60"+options, "")
	require.NoError(s, err)
	return target
}

func (s site) closing(p *Store) *Store {
	s.Cleanup(func() { p.Close() })
	return p
}

// as starts a gateway's store.
func (s site) as(user, options string) *Store {
	return s.closing(s.url(user, options).Open(store.Options{}))
}

func (s site) tool(user, options string) store.Store {
	return s.closing(s.url(user, options).Open(store.Options{ForTool: true}))
}

func (s site) moving(user, from, to string) store.Store {
	next := s.as(user, to)
	return migrate.New(s.closing(s.url(user, from).OpenOld(store.Options{}, next)), next)
}

func (s site) tablesIn(schema string) (names string) {
	require.NoError(s, s.admin.QueryRow(`SELECT coalesce(string_agg(tablename, ' ' ORDER BY tablename), '') FROM pg_tables WHERE schemaname = $1`, schema).Scan(&names))
	return names
}

// released creates tables as version 1 did: the inbox has the default names, and no schema.
func (s site) released(user, options, table string) {
	t, err := newTables(s.admin, table)
	require.NoError(s, err)
	script := strings.Join(append(t.requests.Schema(), t.notes.Schema()...), ";") + ";" + pginbox.Schema
	_, err = s.as(user, options).db.Exec(regexp.MustCompile(`,\s+CONSTRAINT hapax_version.*`).ReplaceAllString(script, ""))
	require.NoError(s, err)
}

// fill stores a response and an event with this name.
func (s site) fill(in store.Store, name string) {
	s.Helper()
	s.end(s.begin(in, operation.Hold, name, operation.Run), operation.Finished, []byte(name))
	s.put(in.Inbox(), name)
}

func (s site) put(in inbox.Store, id string) {
	s.Helper()
	require.NoError(s, in.Heartbeat(s.Context(), "/"))
	(&storetest.Inbox{T: s.T, Store: in, Route: "/"}).Put(id)
}

func (s site) wantEvents(in inbox.Store, ids ...string) {
	s.Helper()
	require.ElementsMatch(s, ids, (&storetest.Inbox{T: s.T, Store: in, Route: "/"}).IDs(inbox.Filter{}, 10))
}

// wantFilled checks that the store has only what fill has stored under this name.
func (s site) wantFilled(in store.Store, name string) {
	require.True(s, store.Evidence{Store: in}.MayHaveRecords(s.Context(), "shop:"))
	require.False(s, store.Evidence{Store: in}.MayHaveRecords(s.Context(), "sho"))
	s.Helper()
	require.NoError(s, in.Ping(s.Context()))
	require.Equal(s, name, string(s.look(in, name, ops.Done).Result))
	s.wantEvents(in.Inbox(), name)
}

func (s site) wantWarnings(p *Store, patterns ...string) {
	s.Helper()
	require.NoError(s, p.create(s.Context()))
	got := p.review(s.Context())
	require.Len(s, got, len(patterns))
	for i, pattern := range patterns {
		require.Regexp(s, pattern, got[i])
	}
}

// wantRefusal checks the start, and what a gateway does if the database answers only after its start.
func (s site) wantRefusal(in store.Store, text string) {
	s.Helper()
	err := in.Ping(s.Context())
	require.ErrorContains(s, err, text)
	require.False(s, IsDown(err))
	require.ErrorContains(s, in.Probe(s.Context(), "shop:"), text)
	require.ErrorContains(s, in.Inbox().Heartbeat(s.Context(), "/"), text)
	q := request(in, operation.Hold, "refused")
	_, err = q.Store.Claim(s.Context(), q, operation.Attempt{ID: operation.NewID()})
	require.ErrorContains(s, err, text)
}

func (s site) aSchemaAppears() {
	s.fill(s.as("app", ""), "a")
	s.sql(`CREATE SCHEMA app AUTHORIZATION app; CREATE SCHEMA "a.B" AUTHORIZATION app`)
	for _, options := range []string{"", `&search_path=%22a.B%22,public`} {
		next := s.as("app", options)
		s.begin(next, operation.Hold, "a", operation.Replay)
		s.wantFilled(next, "a")
		s.wantFilled(s.tool("app", options), "a")
		s.wantWarnings(next, "Using the table public.hapax_httpidem")
	}
	require.Empty(s, s.tablesIn("app")+s.tablesIn("a.B"))
	s.wantWarnings(s.as("app", "&table=public.hapax_httpidem"))

	other := s.as("shop", "")
	s.fill(other, "b")
	s.wantFilled(other, "b")
	s.wantWarnings(other, "Created the empty table shop.hapax_httpidem, because this user may not write to public")
	s.wantWarnings(s.as("shop", ""))

	// Beside the table of a Go service, and not in the first schema.
	s.sql(`CREATE TABLE public.pay (LIKE public.hapax_httpidem INCLUDING ALL); ALTER TABLE public.pay OWNER TO app`)
	s.fill(s.as("app", "&table=pay"), "c")
	require.Empty(s, s.tablesIn("app"))
}

func (s site) duplicates() {
	s.released("app", "", DefaultTable)
	s.fill(s.as("app", ""), "hidden")
	s.sql(`CREATE SCHEMA app AUTHORIZATION app; UPDATE public.hapax_inbox_routes SET attended = 1`)
	s.released("app", "", DefaultTable)
	p := s.as("app", "")
	s.fill(p, "newer")
	s.wantFilled(p, "newer")
	s.wantWarnings(p, "leads to the table app.hapax_httpidem, but public.hapax_httpidem has records", "public.hapax_inbox_events has waiting events")

	both := s.moving("app", "&table=public.hapax_httpidem", "&table=app.hapax_httpidem")
	s.begin(both, operation.Hold, "hidden", operation.Replay)
	s.begin(both, operation.Hold, "newer", operation.Replay)
	s.wantEvents(both.Inbox(), "hidden", "newer")
	s.sql(`TRUNCATE public.hapax_inbox_routes, public.hapax_inbox_events`)
	s.wantEvents(s.moving("app", "&table=public.hapax_httpidem", "&table=app.hapax_httpidem").Inbox(), "newer")
}

func (s site) outOfSight() {
	s.fill(s.as("app", ""), "a")
	s.sql(`CREATE SCHEMA "a.B" AUTHORIZATION app`)
	const path = `&search_path=%22a.B%22`
	require.ErrorContains(s, s.tool("app", path).Ping(s.Context()), "there is no table hapax_httpidem, but there is public.hapax_httpidem")
	_, err := s.tool("app", path).Status(s.Context())
	require.Error(s, err)
	require.Error(s, s.tool("app", path).Inbox().Heartbeat(s.Context(), "/"))
	require.Empty(s, s.tablesIn("a.B"))
	s.wantWarnings(s.as("app", path), "but public.hapax_httpidem has records")
	s.fill(s.as("app", path), "a")
	s.wantWarnings(s.as("app", path))
}

func (s site) lostTables() {
	const inbox = "hapax_inbox_routes, hapax_inbox_counts, hapax_inbox_events"
	for _, released := range []bool{false, true} {
		for _, lost := range []string{"hapax_httpidem", "hapax_httpidem_notes", "hapax_inbox_events", inbox, "hapax_httpidem, " + inbox} {
			if s.reset(); released {
				s.released("app", "", DefaultTable)
			}
			first, next := s.as("app", ""), s.as("app", "")
			s.fill(first, "a")
			s.sql(`DROP TABLE ` + lost)
			left := s.tablesIn("public")
			s.wantRefusal(next, "is missing, although")
			require.Equal(s, left, s.tablesIn("public"))

			script, _ := Schema(DefaultTable)
			_, err := next.db.Exec(script)
			require.NoError(s, err)
			require.NoError(s, next.Probe(s.Context(), "shop:"))
			first.Close()
			next.Close()
		}
	}
}

// Whatever a gateway does first, it finds the tables.
func (s site) firstStart() {
	ctx := s.Context()
	calls := []func(p *Store) error{
		func(p *Store) error { _, err := p.Inbox().Routes(ctx); return err },
		func(p *Store) error { _, err := p.Status(ctx); return err },
		func(p *Store) error { _, err := p.Lock(ctx, "turn", time.Hour); return err },
		func(p *Store) error { _, err := p.Limit(ctx, "quota", 1, time.Hour, 1); return err },
		func(p *Store) error {
			if warnings := p.maintainOnce(ctx); len(warnings) != 1 { // fsync
				return fmt.Errorf("%q", warnings)
			}
			return nil
		},
	}
	for _, call := range calls {
		s.reset()
		require.NoError(s, call(s.as("app", "")))
	}
	s.reset()
	s.together(2*len(calls), func(i int) error {
		p := s.as("app", "")
		if err := p.Ping(ctx); err != nil {
			return err
		}
		return calls[i%len(calls)](p)
	})
}

func (s site) ownInboxes() {
	long := strings.Repeat("n", 48)
	users := map[string]string{DefaultTable: "app", "a": "app", "b": "app", "hapax": "app", long: "app", "shop.requests": "shop", "shop." + DefaultTable: "shop"}
	for table, user := range users {
		s.fill(s.as(user, "&table="+table), table)
	}
	for table, user := range users {
		s.wantFilled(s.tool(user, "&table="+table), table)
		s.wantWarnings(s.as(user, "&table="+table))
	}
	indexes := func() (all string) {
		require.NoError(s, s.admin.QueryRow(`SELECT string_agg(indexdef, E'\n' ORDER BY indexdef) FROM pg_indexes WHERE schemaname IN ('public', 'shop')`).Scan(&all))
		return all
	}
	byGateways := indexes()
	require.Equal(s, 12*len(users), strings.Count(byGateways, "CREATE"))
	s.reset()
	for table := range users {
		script, err := Schema(table)
		require.NoError(s, err)
		s.sql(script)
	}
	require.Equal(s, byGateways, indexes(), "hapax schema prints the same tables")
}

func (s site) version1() {
	const table = "&table=shop.requests"
	s.released("hapax", "", "shop.requests")
	s.sql(`GRANT USAGE ON SCHEMA shop TO app; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA shop TO app`)
	require.NoError(s, s.as("app", table).Probe(s.Context(), "shop:"), "a gateway without an inbox has needed no permission for one")
	s.sql(`GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO app`)
	older := pginbox.New(s.admin)
	s.put(older, "before")
	s.put(s.as("app", table).Inbox(), "no DDL")
	s.put(s.as("hapax", table).Inbox(), "owner")
	require.Equal(s, "requests requests_notes", s.tablesIn("shop"))
	s.wantWarnings(s.as("app", table))

	script, _ := Schema("shop.requests")
	s.sql(script)
	for _, in := range []inbox.Store{older, s.as("app", table).Inbox(), s.as("hapax", table).Inbox(), s.tool("hapax", table).Inbox()} {
		s.wantEvents(in, "before", "no DDL", "owner")
	}
	s.sql(`DROP TABLE shop.requests_inbox_routes, shop.requests_inbox_counts, shop.requests_inbox_events`)
	s.begin(s.as("app", table), operation.Hold, "a", operation.Run)
	s.wantRefusal(s.as("hapax", table+"&search_path=shop"), "is missing, although")
}

// In version 1, the inbox of each table has the names that now belong to the default table.
func (s site) besideVersion1() {
	for _, afterMiddleware := range []bool{false, true} {
		s.reset()
		s.released("app", "", "shop")
		first, second := s.as("app", "&table=shop"), s.as("app", "")
		s.fill(first, "a")
		if afterMiddleware {
			_, err := second.db.Exec(strings.Join(second.requests.Schema(), ";"))
			require.NoError(s, err)
		}
		require.NoError(s, second.Ping(s.Context()))
		s.begin(second, operation.Hold, "a", operation.Run)
		s.wantWarnings(second)
		s.wantFilled(s.as("app", "&table=shop"), "a")
		s.sql(`DROP TABLE hapax_httpidem`)
		s.wantRefusal(s.as("app", ""), "hapax_httpidem is missing, although")
	}
}

func (s site) lostBesideAnotherInbox() {
	s.released("app", "", DefaultTable)
	s.released("shop", "", DefaultTable)
	s.fill(s.as("app", ""), "a")
	s.fill(s.as("app", "&table=other"), "b")
	s.sql(`DROP TABLE public.hapax_httpidem, public.hapax_httpidem_notes`)
	s.wantRefusal(s.as("app", ""), "hapax_httpidem is missing, although")
}

func (s site) version1IsShared() {
	s.released("app", "", "a")
	s.released("app", "", "b")
	s.fill(s.as("app", "&table=a"), "before")
	s.wantWarnings(s.as("app", "&table=a"), "may share the inbox in public.hapax_inbox_events with the gateways of the table public.b,")
	s.wantRefusal(s.moving("app", "&table=a", "&table=b"), "shares tables with the new store")
	s.wantRefusal(s.moving("app", "&table=a", "&table=public.a"), "shares tables with the new store")

	both := s.moving("app", "&table=a", "&table=a2")
	s.wantFilled(both, "before")
	s.fill(both, "during")
	s.wantFilled(s.as("app", "&table=a2"), "during")
	s.sql(`DROP TABLE a, a_notes`)
	s.wantWarnings(s.as("app", "&table=b"))
}

// Version 1 has created two tables, and has then failed at the inbox, or has found that of another user.
func (s site) version1HadNoInbox() {
	for _, others := range []bool{false, true} {
		s.reset()
		s.released("shop", "", "shop.requests")
		s.sql(`DROP TABLE shop.hapax_inbox_routes, shop.hapax_inbox_counts, shop.hapax_inbox_events; INSERT INTO shop.requests_notes VALUES ('quota', NULL, 9e15)`)
		if others {
			s.fill(s.as("app", ""), "other")
		}
		s.fill(s.as("shop", "&table=shop.requests&search_path=public"), "a")
		s.wantFilled(s.tool("hapax", "&table=shop.requests"), "a")
	}
}

func (s site) laterVersion() {
	for _, table := range []string{"hapax_httpidem", "hapax_httpidem_notes", "hapax_inbox_events"} {
		s.reset()
		running := s.as("app", "")
		s.fill(running, "a")
		s.sql(`ALTER TABLE ` + table + ` ADD CONSTRAINT hapax_version_10 CHECK (true) NOT VALID`)
		text := "public." + table + " has version 10"
		s.wantRefusal(s.as("app", ""), text)
		_, err := ops.List(s.Context(), s.tool("app", "").Operations(), ops.Filter{}, nil)
		require.ErrorContains(s, err, text)
		_, err = ops.Look(s.Context(), s.tool("app", "").Operations(), keyOf("a"))
		require.ErrorContains(s, err, text)
		s.wantWarnings(running, text)
		s.wantRefusal(running, text)
	}
}

func (s site) oldStore() {
	next := s.as("hapax", "&table=shop.new")
	old := s.closing(s.url("hapax", "").OpenOld(store.Options{}, next))
	both := migrate.New(old, next)
	s.wantRefusal(both, "there is no table hapax_httpidem")
	old.maintainOnce(s.Context())
	require.Empty(s, s.tablesIn("public"))

	s.sql(strings.Join(old.requests.Schema(), ";")) // as httpidem has it
	s.fill(both, "a")
	s.wantFilled(both, "a")
}

func (s site) marks() {
	require.NoError(s, s.as("app", "").create(s.Context()))
	q := request(s.moving("app", "", "&table=new"), operation.Hold, "a")
	q.UnknownRetention = operation.MaxRetention
	op := new(operation.Runner).Begin(s.Context(), q)
	require.Equal(s, operation.Run, op.Outcome, op.Err)
	s.end(op, operation.Aborted, nil)
	var outlasts bool
	require.NoError(s, s.admin.QueryRow(`SELECT mark.expires_at_ms > new.expires_at_ms FROM hapax_httpidem mark, new`).Scan(&outlasts))
	require.True(s, outlasts)
}

// A pooler can lead an open connection to a backend with another search path, or in another database.
func (s site) behindAPooler() {
	const id = "K7Q2"
	_, err := s.as("hapax", "").Values().Swap(s.Context(), store.IDKey, nil, []byte(id))
	require.NoError(s, err)
	s.fill(s.as("hapax", "&table=shop.hapax_httpidem"), "staging")
	p := s.as("hapax", "&pool_max_conns=1") // without the id, whose check would replace the connection
	s.fill(p, "a")
	_, err = p.db.Exec(`SET search_path = shop`)
	require.NoError(s, err)
	s.begin(p, operation.Hold, "a", operation.Replay)
	s.wantFilled(p, "a")

	target := s.url("hapax", "&pool_max_conns=1")
	pin := new(store.Pin)
	p = s.closing(target.Open(store.Options{Pin: pin}))
	s.wantFilled(p, "a")
	pin.Set(id) // after the tables have been found
	storetest.RunStore(s.T, p)
	ctx, q := s.Context(), request(p, operation.Hold, "b")
	for name, write := range map[string]func() error{
		"claim":      func() error { _, err := q.Store.Claim(ctx, q, operation.Attempt{ID: operation.NewID()}); return err },
		"event":      func() error { _, err := p.Inbox().Add(ctx, "/", &inbox.Event{ID: "b"}); return err },
		"lock":       func() error { _, err := p.Lock(ctx, "turn", time.Hour); return err },
		"expiry":     func() error { _, err := p.requests.Expire(ctx); return err },
		"with a CTE": func() error { return p.requests.Writable(ctx, "shop:") },
	} {
		require.NoError(s, p.Ping(ctx)) // a new connection would be refused by its own check
		s.sql(`UPDATE public.hapax_httpidem_notes SET value = 'another id'`)
		require.ErrorContains(s, write(), store.ErrOtherStore.Error(), name)
		s.sql(`UPDATE public.hapax_httpidem_notes SET value = '` + id + `'`)
	}
}

// aPeriod has pages without a row of the period, and rows of the period at the ends of pages.
func (s site) aPeriod() {
	p, since := s.as("app", ""), time.Now().Add(-time.Hour)
	require.NoError(s, p.create(s.Context()))
	s.sql(fmt.Sprintf(`INSERT INTO public.hapax_httpidem (key, state, token, fingerprint, fence, lease_until_ms, expires_at_ms)
		SELECT 'r' || lpad(n::text, 4, '0') || ':order-1', 'accepted', 't', 'f', (%d - (n NOT IN (1, 1000, 3001, 3499))::int) * 4096 + 4095, 0, 9e12
		FROM generate_series(1, 3500) n`, since.UnixMilli()-operation.FenceEpochMilli))
	found, err := ops.FindKey(s.Context(), p.Operations(), ops.Query{Key: "order-1", Since: since.Truncate(time.Millisecond)}, nil)
	require.NoError(s, err)
	var keys []string
	for _, o := range found.Operations {
		keys = append(keys, strings.TrimSuffix(o.Key, ":order-1"))
	}
	require.Equal(s, []string{"r0001", "r1000", "r3001", "r3499"}, keys)
	sent := 0
	for page, err := range p.requests.Pages(s.Context(), false, since) {
		require.NoError(s, err)
		sent += len(page)
	}
	require.Equal(s, len(keys)+3, sent, "the rows of the period, and the last ones of the other pages")
}

func (s site) contract() { storetest.RunStore(s.T, s.as("app", "")) }

func (s site) contractInAMigration() {
	require.NoError(s, s.as("app", "").create(s.Context()))
	storetest.RunStore(s.T, s.moving("app", "", "&table=new"))
}
