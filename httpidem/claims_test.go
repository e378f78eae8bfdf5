package httpidem

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The request or the reply is lost at one step. No client notices, and no operation stays open.
func TestLossAtEveryStep(t *testing.T) {
	for name, mode := range modes {
		for _, step := range map[bool][]string{true: {"begin", "complete"}, false: {"claim", "renew", "accept", "abandon"}}[name == "strict"] {
			for _, loss := range []fate{requestLost, requestLate, replyLost} {
				t.Run(fmt.Sprint(name, "/", step, "/", loss), func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) {
						n := calmNetwork(t)
						n.next(step, loss)
						b := &bed{T: t, view: func() Backend { return mode(n.client()) }}
						if name != "strict" {
							wantReply(t, send(b.wrap(Config{}, says(429, "later")), post("k", "a")), 429, "later", false)
						}
						pay := b.wrap(Config{}, func(w http.ResponseWriter, _ *http.Request) {
							time.Sleep(time.Minute)
							io.WriteString(w, "paid")
						})
						wantReply(t, send(pay, post("k", "a")), 200, "paid", false)
						wantReply(t, send(b.wrap(Config{}, says(200, "never")), post("k", "a")), 200, "paid", true)
						assert.Empty(t, n.planned)
					})
				})
			}
		}
	}
}

// The store has granted a claim, and is then down for longer than the request waits.
func TestAClaimWithoutReplyIsFreed(t *testing.T) {
	for name, test := range map[string]struct {
		mode func(*hapax.Client) Backend
		word string
		acl  string
	}{
		"hold": {Hold, "claim", "+@all"}, "lease": {Lease, "claim", "+@all"}, "strict": {Strict, "begin", "+@all"},
		"strict without DELEX": {Strict, "begin", "-delex"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := calmNetwork(t)
				require.NoError(t, n.rdb.Do(t.Context(), "acl", "setuser", "default", test.acl).Err())
				n.next(test.word, replyLostInOutage)
				b := &bed{T: t, view: func() Backend { return test.mode(n.client()) }}
				wantProblem(t, httpop.StoreUnavailable, send(b.wrap(Config{FailOpen: true}, says(200, "never")), post("k", "a")))
				time.Sleep(shortOutage + 2*time.Second)
				got := send(b.wrap(Config{}, says(200, "paid")), post("k", "a"))
				if test.acl == "-delex" {
					assert.Equal(t, whyUnreplayed(stored.NeverRan), wantProblem(t, httpop.NotReplayable, got).Detail)
				} else {
					wantReply(t, got, 200, "paid", false)
				}
			})
		})
	}
}

// A server of the first release cannot say whose record it has. The key is used up, and the client is told so.
func TestLostBeginWithoutOwns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := calmNetwork(t)
		n.rdb.AddHook(refusing(func(args []any) serverError {
			if slices.Contains(args, "owns") || slices.Contains(args, "info") {
				return "ERR wrong number of arguments for 'idem' command"
			}
			return ""
		}))
		n.next("begin", replyLost)
		h, _ := wrapIn(t, Strict(n.client()), Config{}, says(200, "never"))
		wantProblem(t, httpop.StoreUnavailable, send(h, post("k", "a")))
		assert.Equal(t, whyUnreplayed(stored.NeverRan), wantProblem(t, httpop.NotReplayable, asTold(t, h, "k")).Detail)
	})
}

// Without ATTEMPT, nobody knows the token of a CLAIM whose reply is lost. A retry runs when the lease has ended.
func TestLostClaimWithoutAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := calmNetwork(t)
		n.next("claim", replyLost)
		h, _ := wrapIn(t, onOlderServer(n.client()), Config{FailOpen: true}, says(200, "done"))
		wantProblem(t, httpop.InProgress, send(h, post("k", "a")))
		time.Sleep(operation.DefaultLease)
		wantReply(t, asTold(t, h, "k"), 200, "done", false)
	})
}

// A server of v0.3 cannot shorten the retention at the end, so claims must not ask for 30 days.
func TestServerWithoutRetainAtTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, old := calmNetwork(t).client(), true
		c.Redis().AddHook(refusing(func(args []any) serverError {
			if old && slices.Contains(args, "accept") && slices.Contains(args, "retain") {
				return "ERR wrong number of arguments for 'dedup' command"
			}
			return ""
		}))
		var claimed []time.Duration
		h, _ := wrapIn(t, Hold(c), Config{}, func(_ http.ResponseWriter, r *http.Request) {
			op, _ := FromContext(r.Context())
			info, _ := c.DedupInfo(r.Context(), digest.RecordKey(defaultKeyPrefix, op.ID))
			claimed = append(claimed, info.Retain)
		})
		for i := range 4 {
			wantReply(t, send(h, post(fmt.Sprint(i), "a")), 200, "", false)
			old = i == 0
			time.Sleep(2 * time.Minute)
		}
		day := 24 * time.Hour
		assert.Equal(t, []time.Duration{30 * day, day, day, 30 * day}, claimed)
	})
}

// Nobody takes a held operation over, so an outage is no reason to stop its handler halfway.
func TestHoldOutlastsItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := calmNetwork(t)
		h, _ := wrapIn(t, Hold(n.client()), Config{}, func(w http.ResponseWriter, r *http.Request) {
			n.breakFor(3 * operation.DefaultLease)
			time.Sleep(4 * operation.DefaultLease)
			assert.NoError(t, r.Context().Err())
			io.WriteString(w, "paid")
		})
		wantReply(t, send(h, post("k", "a")), 200, "paid", false)
	})
}

func TestOneCommandBeforeAndOneAfter(t *testing.T) {
	t.Parallel()
	s := testserver.Start(t)
	for name, mode := range map[string]func(*hapax.Client) Backend{"hold": Hold, "lease": Lease} {
		c := connect(t, s.Addr)
		var sent []any
		c.Redis().AddHook(refusing(func(args []any) serverError {
			if strings.Contains(fmt.Sprint(args), defaultKeyPrefix) {
				sent = append(sent, args[2])
			}
			return ""
		}))
		h, _ := wrapIn(t, mode(c), Config{NoOlderInstances: name == "lease"}, says(200, "done"))
		wantReply(t, send(h, post(name, "a")), 200, "done", false)
		wantReply(t, send(h, post(name, "a")), 200, "done", true)
		assert.Equal(t, []any{"claim", "accept", "claim"}, sent)
	}
}

// Lease works with a server that lacks the options, before and after its upgrade. Hold says what is wrong.
func TestServerWithoutOptions(t *testing.T) {
	t.Parallel()
	s := testserver.Start(t)
	for _, refusal := range []serverError{"ERR wrong number of arguments for 'dedup' command", "UPGRADING A node is too old"} {
		c := connect(t, s.Addr)
		c.Redis().AddHook(noOptions(refusal))
		for _, noOlder := range []bool{false, true} {
			key := hapax.NewToken()
			before, _ := wrapIn(t, Lease(c), Config{NoOlderInstances: noOlder}, says(200, "done"))
			wantReply(t, send(before, post(key, "a")), 200, "done", false)
			for _, b := range []Backend{Lease(c), Lease(connect(t, s.Addr)), Hold(connect(t, s.Addr))} {
				h, _ := wrapIn(t, b, Config{NoOlderInstances: noOlder}, says(200, "never"))
				wantProblem(t, httpop.KeyReused, send(h, post(key, "b")))
				wantReply(t, send(h, post(key, "a")), 200, "done", true)
			}
		}
		h, events := wrapIn(t, Hold(c), Config{FailOpen: true}, says(200, "never"))
		wantProblem(t, httpop.StoreUnavailable, send(h, post("k", "a")))
		assert.ErrorIs(t, events.first().Err, hapax.ErrTooOld)
		assert.ErrorContains(t, events.first().Err, "upgrade the server")
	}
}

// earlierLease sends the commands of earlier releases: it knows only the three keys.
func earlierLease(c *hapax.Client) Backend {
	return withClaim(onOlderServer(c), func(ctx context.Context, s operation.Store, q *operation.Request, a operation.Attempt) (operation.Record, error) {
		got, err := s.Claim(ctx, q, a)
		info, _ := c.DedupInfo(ctx, q.Key)
		if err != nil || got.Kind != operation.Running || !info.HasResult {
			return got, err
		}
		value, err := c.Redis().Get(ctx, fmt.Sprint(q.Key, ":", info.Fence)).Result()
		response, same := strings.CutPrefix(value, q.Fingerprint)
		if got.Kind, got.Result = operation.Done, []byte(response); !same {
			got.Kind = operation.Conflict
		}
		return got, err
	})
}

// Instances of both kinds get the requests for one key in every order. The first run fails or succeeds.
func TestBesideEarlierRelease(t *testing.T) {
	t.Parallel()
	s := testserver.Start(t)
	backends := []Backend{Lease(connect(t, s.Addr)), earlierLease(connect(t, s.Addr))}
	for order := range 1 << 5 {
		for failures := range 2 {
			key, runs := hapax.NewToken(), 0
			ask := func(step int, body string) *http.Response {
				h, _ := wrapIn(t, backends[order>>step&1], Config{}, func(w http.ResponseWriter, _ *http.Request) {
					if runs++; runs <= failures {
						w.WriteHeader(500)
					}
					io.WriteString(w, body)
				})
				return send(h, post(key, body))
			}
			wantReply(t, ask(0, "a"), []int{200, 500}[failures], "a", false)
			wantProblem(t, httpop.KeyReused, ask(1, "b"))
			wantReply(t, ask(2, "a"), 200, "a", failures == 0)
			wantProblem(t, httpop.KeyReused, ask(3, "b"))
			wantReply(t, ask(4, "a"), 200, "a", true)
			require.Equal(t, failures+1, runs, "order %05b", order)
		}
	}
}

func TestWrongPasswordIsReported(t *testing.T) {
	t.Parallel()
	rdb := redis.NewClient(&redis.Options{Addr: testserver.Start(t).Addr, Username: "nobody", Password: "wrong", ReadTimeout: time.Minute})
	defer rdb.Close()
	h, events := wrapIn(t, Hold(hapax.New(rdb)), Config{FailOpen: true}, says(200, "never"))
	wantProblem(t, httpop.StoreUnavailable, send(h, post("k", "a")))
	assert.ErrorContains(t, events.first().Err, "WRONGPASS")
}

// An operator ends the operation with the owner's token, so the owner's ACCEPT gets SETTLED. The owner
// must not take that for its own success: its client would get a response that no repeat gets.
func TestOwnerReturnsAfterAnOperator(t *testing.T) {
	t.Parallel()
	s := testserver.Start(t)
	operator, ctx := connect(t, s.Addr), t.Context()
	resolved := (&stored.Response{Status: 201, Body: []byte("by hand")}).Encode()
	for name, mode := range map[string]func(*hapax.Client) Backend{"hold": Hold, "lease": Lease, "three-keys": onOlderServer} {
		key := digest.RecordKey(defaultKeyPrefix, digest.Operation{Key: name}.ID())
		var copyKey string
		h, events := wrapIn(t, mode(connect(t, s.Addr)), Config{}, func(w http.ResponseWriter, _ *http.Request) {
			info, err := operator.DedupInfoWithTokens(ctx, key)
			require.NoError(t, err)
			if fingerprint := operator.Redis().Get(ctx, key+":request").Val(); fingerprint != "" {
				copyKey = fmt.Sprint(key, ":", info.Fence)
				require.NoError(t, operator.Redis().Set(ctx, copyKey, fingerprint+string(resolved), time.Hour).Err())
			}
			if info.Fingerprint == "" {
				require.NoError(t, operator.DedupAccept(ctx, key, info.Token))
			} else {
				require.NoError(t, operator.DedupAcceptResult(ctx, key, info.Token, resolved))
			}
			io.WriteString(w, "of the owner")
		})
		wantProblem(t, httpop.OwnershipLost, send(h, post(name, "a")))
		assert.Equal(t, Lost, events.first().Outcome, name)
		wantReply(t, send(h, post(name, "a")), 201, "by hand", true)
		if name != "hold" {
			assert.Contains(t, operator.Redis().Get(ctx, copyKey).Val(), "by hand", name)
		}
	}
}

// During a change of the mode or of NoOlderInstances, an operation may have no binding. A different
// request that is refused must not leave one: the first request would be refused, and the other would run.
func TestRefusedRequestBindsNoKey(t *testing.T) {
	t.Parallel()
	c := connect(t, testserver.Start(t).Addr)
	lease, _ := wrapIn(t, Lease(c), Config{}, says(200, "paid"))
	for name, first := range map[string]Backend{"hold": Hold(c), "lease": Lease(c)} {
		h, _ := wrapIn(t, first, Config{NoOlderInstances: true}, says(429, "later"))
		wantReply(t, send(h, post(name, "a")), 429, "later", false)
		wantProblem(t, httpop.KeyReused, send(lease, post(name, "b")))
		wantProblem(t, httpop.KeyReused, send(lease, post(name, "b")))
		wantReply(t, send(lease, post(name, "a")), 200, "paid", false)
	}
}
