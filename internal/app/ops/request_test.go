package ops_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/internal/app/ops"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

func TestFindKnowsEachProfile(t *testing.T) {
	b := newBench(t)
	// send returns the id of an operation that it leaves open. Only /old ends, with a redirect.
	send := func(p httpidem.Profile, path, key, account string) (id string) {
		once, err := httpidem.New(httpidem.Hold(b.owners), httpidem.Config{SharedScope: true, Profile: p})
		require.NoError(t, err)
		r := httptest.NewRequest("POST", path, nil)
		r.Header = http.Header{"Idempotency-Key": {key}, "Stripe-Context": {account}}
		once(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if op, _ := httpidem.FromContext(r.Context()); path == "/old" {
				http.Redirect(w, r, "/new", http.StatusPermanentRedirect)
			} else {
				id = op.ID
				httpidem.OutcomeUnknown(r.Context())
			}
		})).ServeHTTP(httptest.NewRecorder(), r)
		return id
	}
	send(httpidem.IETF, "/old", "moved", "")
	for request, id := range map[ops.Request]string{
		{IdempotencyKey: "plain"}:                      send(httpidem.IETF, "/pay", "plain", ""),
		{IdempotencyKey: "moved"}:                      send(httpidem.IETF, "/new", "moved", ""),
		{IdempotencyKey: "s", StripeContext: "acct_A"}: send(httpidem.Stripe, "/pay", "s", "acct_A"),
		{IdempotencyKey: "s"}:                          send(httpidem.Stripe, "/pay", "s", ""),
		{IdempotencyKey: "order 1"}:                    send(httpidem.ACP, "/pay", "order 1", ""),
		{IdempotencyKey: "twice", Path: "/pay"}:        send(httpidem.ACP, "/pay", "twice", ""),
		{IdempotencyKey: "twice", Path: "/refund"}:     send(httpidem.ACP, "/refund", "twice", ""),
	} {
		o, err := ops.Find(t.Context(), b.store, request)
		require.NoError(t, err, request)
		require.Equal(t, "httpidem:{"+id+"}", o.Key, request)
	}
	_, err := ops.Find(t.Context(), b.store, ops.Request{IdempotencyKey: "twice"})
	require.ErrorContains(t, err, "name the path")
	_, err = ops.Find(t.Context(), b.store, ops.Request{IdempotencyKey: "s", StripeContext: "acct_B"})
	require.ErrorIs(t, err, ops.ErrNotFound)
}

func TestFindTakesAnAuthorizationHeaderForTheCaller(t *testing.T) {
	b := newBench(t)
	hashed := fmt.Sprintf("%x", sha256.Sum256([]byte("Bearer a")))
	for key, id := range map[string]string{
		"ietf": digest.Operation{Caller: hashed, Key: "ietf"}.ID(),
		"acp":  digest.Operation{Caller: hashed, Key: "acp"}.AtPath("/pay").ID(),
	} {
		want := b.unknown("httpidem:{"+id+"}", hashed+" POST /pay "+key)
		o, err := ops.Find(t.Context(), b.store, ops.Request{Caller: "Bearer a", IdempotencyKey: key})
		require.NoError(t, err, key)
		require.Equal(t, want.Key, o.Key)
		_, err = ops.Find(t.Context(), b.store, ops.Request{Caller: "Bearer b", IdempotencyKey: key})
		require.ErrorIs(t, err, ops.ErrNotFound)
	}
}

func TestAnIDNamesAnOperationUnlessItIsAKey(t *testing.T) {
	b := newBench(t)
	require.NoError(t, b.owners.Redis().Do(t.Context(), "acl", "setuser", "oncall", "on", ">pw", "%R~*", "~httpidem:*", "~shop:*", "+@all").Err())
	rdb := redis.NewClient(&redis.Options{Addr: b.server.Addr, Username: "oncall", Password: "pw", ReadTimeout: -1})
	defer rdb.Close()
	id, onCall := strings.Repeat("ab", 32), hapax.New(rdb)
	for prefix, key := range map[string]string{"": "httpidem:{" + id + "}", "shop:": "shop:{" + id + "}"} {
		_, err := ops.LookByKeyOrID(t.Context(), hapaxstore.New(onCall).Operations(), id, prefix)
		require.ErrorIs(t, err, ops.ErrNotFound)
		b.unknown(key, "")
		for _, c := range []*hapax.Client{b.operator, onCall} {
			o, err := ops.LookByKeyOrID(t.Context(), hapaxstore.New(c).Operations(), id, prefix)
			require.NoError(t, err)
			require.Equal(t, key, o.Key)
		}
	}
	b.unknown(id, "")
	o, err := ops.LookByKeyOrID(t.Context(), b.store, id, "")
	require.NoError(t, err)
	require.Equal(t, id, o.Key)
	o, _ = ops.LookByKeyOrID(t.Context(), hapaxstore.New(onCall).Operations(), id, "") // it may be refused
	require.NotContains(t, o.Key, "httpidem:")
}
