package ops_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

var created = ops.Decision{Happened: true, Create: true, VerbatimKey: true, Result: []byte(`"paid"`)}

func (b *bench) create(name string, d ops.Decision) error {
	o, err := ops.LookToCreate(b.Context(), b.store, name, "")
	if err != nil {
		return err
	}
	return b.resolve(o, d)
}

func (b *bench) wantMissing(key string) {
	b.Helper()
	require.Zero(b, b.owners.Redis().Exists(b.Context(), key).Val(), key)
}

// pay sends a request through the middleware. If it runs, the answer is "200 ran".
func (b *bench) pay(backend httpidem.Backend, key string) string {
	middleware, err := httpidem.New(backend, httpidem.Config{Scope: func(*http.Request) (string, error) { return "ann", nil }})
	require.NoError(b, err)
	r, w := httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader("5")), httptest.NewRecorder()
	r.Header.Set("Idempotency-Key", key)
	middleware(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ran") })).ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Body)
}

func idOfPayment(key string) string { return digest.Operation{Caller: "ann", Key: key}.ID() }

func TestARetryOfACreatedOperationDoesNotRun(t *testing.T) {
	b := newBench(t)
	response, err := ops.EncodeResponse(201, nil, []byte("pay_9"))
	require.NoError(t, err)
	for mode, backend := range map[ops.Mode]httpidem.Backend{ops.Hold: httpidem.Hold(b.owners), ops.Lease: httpidem.Lease(b.owners), ops.Strict: httpidem.Strict(b.owners)} {
		answered, bare := string(mode)+"-1", string(mode)+"-2"
		require.NoError(t, b.create(strings.ToUpper(idOfPayment(answered)), ops.Decision{Happened: true, Create: true, Result: response}))
		require.NoError(t, b.create(idOfPayment(bare), ops.Decision{Happened: true, Create: true}))
		for range 2 {
			if mode == ops.Strict {
				require.Regexp(t, "^503 ", b.pay(backend, answered))
				require.Regexp(t, "^503 ", b.pay(backend, bare))
				continue
			}
			require.Equal(t, "201 pay_9", b.pay(backend, answered), mode)
			require.Regexp(t, "^409 .*not-replayable", b.pay(backend, bare), mode)
		}
		require.Equal(t, "200 ran", b.pay(backend, string(mode)+"-3"))
	}

	require.NoError(t, b.create("hapax:refund", created))
	got, err := b.owners.Run(t.Context(), "refund", func(context.Context, *hapax.Operation) (any, error) { return "ran", nil }, hapax.RunOptions{Fingerprint: 5})
	require.NoError(t, err)
	require.JSONEq(t, `"paid"`, string(got.Value))

	info, err := b.owners.DedupInfoWithTokens(t.Context(), "hapax:refund")
	require.NoError(t, err)
	require.Equal(t, []any{hapax.Duplicate, "", "", 30 * 24 * time.Hour}, []any{info.State, info.Label, info.Fingerprint, info.Retain})
}

func TestACreatedRecordForgetsTheRequestThatWasReleased(t *testing.T) {
	b := newBench(t)
	require.NoError(t, b.owners.DedupAbandon(t.Context(), "k", b.begin(ops.Hold, "k", time.Hour)))
	require.NoError(t, b.create("k", created))
	got, err := b.owners.DedupClaimWith(t.Context(), "k", time.Hour, hapax.ClaimOptions{Fingerprint: "another card"})
	require.NoError(t, err)
	require.Equal(t, []any{hapax.Duplicate, `"paid"`}, []any{got.State, got.Result})
	require.Empty(t, b.look("k").Label)
}

func TestCreateCompletesAnOpenRequestWithoutAResponse(t *testing.T) {
	b := newBench(t)
	for _, mode := range modes {
		o, _ := b.stuck(mode, ops.Request{IdempotencyKey: string(mode)}.Key())
		require.NoError(t, b.create(o.ID(), ops.Decision{Happened: true, Create: true}))
		now := b.look(o.Key)
		require.Equal(t, []any{ops.Done, o.Label}, []any{now.State, now.Label})
		require.True(t, now.Result == nil || now.Response() != nil, "in %s mode, retries cannot read %q", mode, now.Result)
	}
	b.begin(ops.Hold, "alive", time.Hour)
	require.ErrorIs(t, b.create("alive", created), ops.ErrAlive)
}

func TestCreateSurvivesALostReplyAtEveryStep(t *testing.T) {
	b := newBench(t)
	for i, word := range []string{"watch", "withtokens", "exec"} {
		missing, released := fmt.Sprint("missing", i), fmt.Sprint("released", i)
		require.NoError(t, b.owners.DedupAbandon(t.Context(), released, b.begin(ops.Hold, released, time.Hour)))
		for _, key := range []string{missing, released} {
			o, err := ops.LookToCreate(t.Context(), b.store, key, "")
			require.NoError(t, err)
			lost := b.network.LoseReply(word)
			require.NoError(t, b.resolve(o, created), word)
			<-lost
			require.Equal(t, created.Result, b.look(key).Result)
		}
	}
}

func TestCreateYieldsToARetryThatCameFirst(t *testing.T) {
	b := newBench(t)
	var secret string
	b.operator.Redis().AddHook(beforeExec(func() {
		if secret == "" {
			secret = b.begin(ops.Lease, "k", time.Millisecond)
			b.afterLease("k") // a claim would now take it over
		}
	}))
	require.ErrorIs(t, b.create("k", created), ops.ErrChanged)
	require.NoError(t, b.owners.DedupAccept(t.Context(), "k", secret))
}

func TestARefusedCreationLeavesNothing(t *testing.T) {
	b := newBench(t)
	rdb, id := b.owners.Redis(), idOfPayment("k")
	key := digest.RecordKey(digest.DefaultPrefix, id)
	for _, status := range []int{307, 308} {
		redirect, err := ops.EncodeResponse(status, []string{"Location: /pay/"}, nil)
		require.NoError(t, err)
		require.ErrorContains(t, b.create(id, ops.Decision{Happened: true, Create: true, Result: redirect}), "the same redirect")
	}
	require.ErrorIs(t, b.create(id, created), ops.ErrNoResponse)
	b.wantMissing(key)
	for _, cut := range []string{"", "httpidem:" + id, "httpidem:{" + id[:16] + "}", "billing:{" + id[:16] + "}", "httpidem:{" + id[:63] + "}", id[:63], "'" + id, "{" + id + "}", id + ":card_1"} {
		require.ErrorContains(t, b.create(cut, created), "would block nothing")
	}
	require.ErrorIs(t, b.create(ops.InboxKeyPrefix+"x", created), ops.ErrNoOperation)

	require.NoError(t, rdb.Set(t.Context(), "cache", "mine", 0).Err())
	require.ErrorContains(t, b.create("cache", created), "BADRECORD")
	require.Equal(t, "mine", rdb.Get(t.Context(), "cache").Val())

	require.NoError(t, rdb.ConfigSet(t.Context(), "proto-max-bulk-len", "1mb").Err())
	require.ErrorContains(t, b.create("large", ops.Decision{Happened: true, Create: true, VerbatimKey: true, Result: make([]byte, 1<<20)}), "maximum allowed size")
	b.wantMissing("large")

	table := struct{ ops.Store }{b.store} // like PostgreSQL, it is no Creator
	_, err := ops.LookToCreate(t.Context(), table, id, "")
	require.ErrorContains(t, err, "PostgreSQL")
	require.ErrorContains(t, ops.Resolve(t.Context(), table, "k", "", created), "PostgreSQL")
}

func TestAListFromALedger(t *testing.T) {
	b := newBench(t)
	options := ops.FileOptions{Create: true, AllHappened: true, Prefix: "shop:"}
	lost := idOfPayment("lost")
	b.stuck(ops.Hold, "hapax:open")
	require.NoError(t, b.owners.DedupAcceptResult(t.Context(), "hapax:done", b.begin(ops.Hold, "hapax:done", time.Hour), []byte("first")))
	ledger := "Payments of 15 January\r\n\r\nAmount;Key\r\n5,00;" + lost + "\r\n-5,00;" + lost + "\r\n1;hapax:open\r\n;\r\n2;hapax:done\r\n3;order-1\r\n"

	_, err := ops.PlanFile(t.Context(), b.store, []byte(ledger+"4;celery:pay:7\r\n"), options, nil)
	require.ErrorContains(t, err, "write hapax:order-1", "a library would look under another key, and pay again")
	require.ErrorContains(t, err, "write hapax:celery:pay:7")
	require.ErrorContains(t, err, "If it is an Idempotency-Key, neither a prefix nor --verbatim-key blocks its retry")

	options.VerbatimKeys = true
	batch, err := ops.PlanFile(t.Context(), b.store, []byte(ledger), options, nil)
	require.NoError(t, err)
	require.Equal(t, []int{3, 1, 0}, []int{len(batch.Ready), batch.Met, len(batch.Refused)})
	require.Empty(t, batch.Apply(t.Context(), b.store, nil))
	require.Equal(t, ops.Done, b.look("shop:{"+lost+"}").State)
	require.Equal(t, ops.Done, b.look("hapax:open").State)
	require.Equal(t, "first", string(b.look("hapax:done").Result))

	batch, err = ops.PlanFile(t.Context(), b.store, []byte(ledger), options, nil)
	require.NoError(t, err)
	require.Equal(t, []int{0, 4, 0}, []int{len(batch.Ready), batch.Met, len(batch.Refused)})

	batch, err = ops.PlanFile(t.Context(), b.store, []byte("key,outcome\na:1,happened\na:2,did-not-happen\n"), ops.FileOptions{Create: true, VerbatimKeys: true}, nil)
	require.NoError(t, err)
	require.Empty(t, batch.Apply(t.Context(), b.store, nil))
	require.Equal(t, ops.Done, b.look("a:1").State)
	b.wantMissing("a:2")
	b.unknown("a:2", "a later attempt")
	_, err = ops.PlanFile(t.Context(), b.store, []byte("key,outcome\na:2,did-not-happen\n"), ops.FileOptions{Create: true, VerbatimKeys: true}, nil)
	require.ErrorContains(t, err, "did-not-happen needs the record's version")

	for file, want := range map[string]string{
		"key,caller\norder-1,ann\n":             "could give one account the response of another",
		"idempotency-key,outcome\nk,happened\n": "could give one account the response of another",
		"key,outcome\na:3,did-not-happen\n":     "leave out --happened",
		lost + "\nkey\na:3\n":                   "line 1: a decision comes before",
		"id\na:3\n":                             "no line has the names",
		"key,cents\n,5\n":                       "line 2: the key is empty",
		"key,status\n" + lost + ",succeeded\n":  "give it another name",
		"key,result\na:3,1\na:3,2\n":            "line 3: line 2 names the same operation",
	} {
		_, err := ops.PlanFile(t.Context(), b.store, []byte(file), options, nil)
		require.ErrorContains(t, err, want, file)
	}
	_, err = ops.PlanFile(t.Context(), b.store, []byte("key\na:3\n"), ops.FileOptions{Create: true}, nil)
	require.ErrorContains(t, err, "say --happened")
}

func TestPrefixWarning(t *testing.T) {
	id := idOfPayment("k")
	lost, served := ops.Operation{Key: "httpidem:{" + id + "}"}, ops.Operation{Key: "httpidem:{" + id + "}", Label: "POST /pay k"}
	shop := []string{"shop:"}
	require.Contains(t, ops.PrefixWarning([]ops.Operation{lost}, "", []string{"a:", "shop:"}), `have only "a:" "shop:"`)
	require.Empty(t, ops.PrefixWarning([]ops.Operation{lost}, "", nil))
	require.Empty(t, ops.PrefixWarning([]ops.Operation{lost}, "", []string{"httpidem:", "shop:"}))
	require.Empty(t, ops.PrefixWarning([]ops.Operation{lost, served}, "", shop), "a middleware has this prefix")
	require.Empty(t, ops.PrefixWarning([]ops.Operation{{Key: "hapax:refund-7"}, {Key: "billing:{" + id + "}"}}, "", shop), "whole keys get no prefix")
}
