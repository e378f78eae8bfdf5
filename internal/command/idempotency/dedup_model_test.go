package idempotency

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// fencesBeginMilli is the earliest time that a fence can tell, 1 January 2026.
const fencesBeginMilli = 1_767_225_600_000

// message is the expected state of one key.
type message struct {
	state                                 string // claimed, accepted or released; "" if there is no record
	token                                 string
	fence, momentMilli, retainMilli, dies int64
	claimedMilli                          int64
	claimOptions
	result *string
}

// claimOptions are the options that a record keeps. Empty texts are not sent.
type claimOptions struct {
	fingerprint, attempt, label string
	hold                        bool
}

func (o claimOptions) words() (words []string) {
	for _, pair := range [][]string{{"FINGERPRINT", o.fingerprint}, {"ATTEMPT", o.attempt}, {"LABEL", o.label}} {
		if pair[1] != "" {
			words = append(words, pair...)
		}
	}
	if o.hold {
		words = append(words, "HOLD")
	}
	return words
}

// wire returns a reply as the harness shows it: an array of strings, integers and nulls.
func wire(items ...any) string {
	text := fmt.Sprint("*", len(items))
	for _, item := range items {
		switch v := item.(type) {
		case nil:
			text += "\r\n$-1"
		case string:
			text += fmt.Sprintf("\r\n$%d\r\n%s", len(v), v)
		default:
			text += fmt.Sprint("\r\n:", v)
		}
	}
	return text
}

// dedupModel is the simplest implementation of what DEDUP promises. The server chooses
// tokens and fences. The model checks that tokens are new and that fences grow.
type dedupModel struct {
	h        *commandtest.Harness
	keys     map[string]message
	greatest map[string]int64 // greatest fence of any claim of the key, even of deleted ones
	tokens   []string         // all tokens that were given out
	seen     map[string]bool  // the rules of CLAIM that have applied
}

func (m *dedupModel) live(key string) message {
	k := m.keys[key]
	if m.h.Ctx.NowMilli >= k.dies {
		k = message{}
		m.keys[key] = k
	}
	return k
}

// refusal returns the rule by which a CLAIM writes nothing, and its reply. Otherwise the reply is "".
func (k message) refusal(now, leaseMilli int64, o claimOptions) (rule, reply string) {
	plain, mine := o == claimOptions{}, o.attempt != "" && o.attempt == k.attempt
	switch {
	case k.fingerprint != "" && o.fingerprint != "" && k.fingerprint != o.fingerprint:
		return "conflict when " + k.state, wire("conflict")
	case k.state == "accepted" && k.result != nil && !plain:
		return "result", wire("duplicate", *k.result)
	case k.state == "accepted":
		return "duplicate", wire("duplicate")
	case k.state == "released" && mine:
		return "late copy", "-STALE This attempt has abandoned its claim"
	case k.state != "claimed":
		return "free when " + k.state, ""
	case mine:
		return "repeat", ""
	case now < k.momentMilli:
		return "inflight", wire("inflight", k.momentMilli-now)
	case k.hold && plain:
		return "held", wire("inflight", min(leaseMilli, k.dies-now))
	case k.hold:
		return "unknown", wire("unknown")
	}
	return "takeover", ""
}

// claimRules is the number of rules that refusal names.
const claimRules = 13

func (m *dedupModel) claim(key string, leaseMilli, retainMilli int64, o claimOptions) {
	now, k := m.h.Ctx.NowMilli, m.live(key)
	request := append([]string{strconv.FormatInt(leaseMilli, 10), "RETAIN", strconv.FormatInt(retainMilli, 10)}, o.words()...)
	rule, reply := k.refusal(now, leaseMilli, o)
	m.seen[rule] = true
	if reply != "" {
		m.h.RequireSilent(func() {
			require.Equal(m.h.TB, reply, m.h.Do(append([]string{"DEDUP", key, "CLAIM"}, request...)...), "%s: %q on %+v", rule, request, k)
		})
		return
	}
	token, fence := claims(m.h, key, request...)
	if rule == "repeat" {
		require.Equal(m.h.TB, k.token, token)
		require.Equal(m.h.TB, k.fence, fence)
	} else {
		require.NotContains(m.h.TB, m.tokens, token)
		require.Greater(m.h.TB, fence, m.greatest[key], "the fence of a key grows")
		require.Greater(m.h.TB, fence, k.fence, "also over one that was moved there")
		m.tokens = append(m.tokens, token)
		m.greatest[key] = fence
		o.fingerprint = cmp.Or(o.fingerprint, k.fingerprint)
		k = message{state: "claimed", token: token, fence: fence, retainMilli: retainMilli, claimedMilli: max(now, fencesBeginMilli), claimOptions: o}
	}
	k.momentMilli, k.dies = now+leaseMilli, now+leaseMilli+k.retainMilli
	m.keys[key] = k
}

// dedupAction runs ACCEPT, ABANDON or RENEW. Only ACCEPT sends the result, and only RENEW the lease.
func (m *dedupModel) dedupAction(action, key, token string, leaseMilli int64, result *string) {
	now := m.h.Ctx.NowMilli
	args := []string{"DEDUP", key, action, token}
	switch {
	case action == "RENEW":
		args = append(args, strconv.FormatInt(leaseMilli, 10))
	case action == "ACCEPT" && result != nil:
		args = append(args, "RESULT", *result)
	}
	k, want := m.live(key), ":1"
	switch {
	case k.token != token || k.state == "released" || k.state == "accepted" && action == "RENEW":
		want = stale
	case k.state == "accepted":
		want = errSettled
	case action == "ACCEPT":
		k.state, k.momentMilli, k.dies, k.attempt, k.result = "accepted", now, now+k.retainMilli, "", result
	case action == "RENEW":
		k.momentMilli, k.dies = now+leaseMilli, now+leaseMilli+k.retainMilli
	case k.fingerprint != "" || k.attempt != "":
		k.state, k.momentMilli, k.dies = "released", now, now+k.retainMilli
	default:
		k = message{}
	}
	m.keys[key] = k
	require.Equal(m.h.TB, want, m.h.Do(args...), "%q", args)
}

// move handles RENAME and COPY: the record moves with its key.
func (m *dedupModel) move(from, to string, keep bool) {
	k := m.live(from)
	m.live(to)
	if keep {
		m.h.Do("COPY", from, to, "REPLACE")
	} else {
		m.h.Do("RENAME", from, to)
	}
	if k.state == "" {
		return
	}
	m.keys[to] = k
	if !keep {
		m.keys[from] = message{}
	}
}

// info compares everything that DEDUP INFO returns for a key, with and without WITHTOKENS.
func (m *dedupModel) info(key string) {
	k, open, secret := m.live(key), "$-1", "$-1"
	if k.state != "" {
		secret = wire(k.fields(m.h.Ctx.NowMilli, true)...)
	}
	if k.state != "" && (k.state != "released" || k.fingerprint != "") {
		open = wire(k.fields(m.h.Ctx.NowMilli, false)...)
	}
	require.Equal(m.h.TB, open, m.h.Do("DEDUP", key, "INFO"))
	require.Equal(m.h.TB, secret, m.h.Do("DEDUP", key, "INFO", "WITHTOKENS"))
}

func (k message) fields(now int64, withTokens bool) []any {
	state, lease, at, since := k.state, int64(0), int64(0), k.momentMilli
	switch k.state {
	case "accepted":
		at = k.momentMilli
	case "claimed":
		if lease, since = max(k.momentMilli-now, 0), k.claimedMilli; lease == 0 && k.hold {
			state = "unknown"
		}
	}
	fields := []any{"state", state, "fence", k.fence, "lease_ms", lease, "accepted_at", at,
		"retain_ms", k.retainMilli, "ttl_ms", k.dies - now, "age_ms", max(now-since, 0)}
	if withTokens {
		fields = append(fields, "token", k.token)
	}
	if k.claimOptions == (claimOptions{}) && k.result == nil {
		return fields
	}
	hold, resultBytes, result := 0, -1, any(nil)
	if k.hold {
		hold = 1
	}
	if k.result != nil {
		resultBytes, result = len(*k.result), *k.result
	}
	fields = append(fields, "hold", hold, "claimed_at", k.claimedMilli, "label", k.label, "result_bytes", resultBytes)
	if withTokens {
		fields = append(fields, "fingerprint", k.fingerprint, "attempt", k.attempt, "result", result)
	}
	return fields
}

// randomOptions returns none in a third of the calls. The texts have the least and the greatest length.
func randomOptions(rnd *rand.Rand) claimOptions {
	if rnd.IntN(3) == 0 {
		return claimOptions{}
	}
	pick := func(from ...string) string { return from[rnd.IntN(len(from))] }
	return claimOptions{
		fingerprint: pick("", "f", "f", strings.Repeat("f", 128)),
		attempt:     pick("", strings.Repeat("a", 16), strings.Repeat("a", 128)),
		label:       pick("", "", "l", strings.Repeat("l", 512)),
		hold:        rnd.IntN(2) == 0,
	}
}

// restart replays the log into a new store with another number of shards.
func restart(h *commandtest.Harness, shards int) {
	h.TB.Helper()
	store := shard.NewStore(shard.Options{Shards: shards, Databases: 16})
	h.TB.Cleanup(store.Close)
	for i := range h.Log.Records {
		require.NoError(h.TB, store.Apply(journal.LSN(i+1), &h.Log.Records[i].Op))
	}
	require.LessOrEqual(h.TB, store.Fence(), h.Store.Fence())
	store.SetLog(h.Log)
	h.Store, h.Ctx.Tx = store, store.NewTx()
}

// TestDedupModel lets several consumers claim, accept, abandon and renew, in time and too
// late. Meanwhile keys are deleted, moved, copied and flushed, time stands still or runs,
// and the store is rebuilt from its log. Every reply is compared with the model, and so is
// DEDUP INFO of every key.
func TestDedupModel(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	seen := map[string]bool{}
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 12))
			pick := func(from ...string) string { return from[rnd.IntN(len(from))] }
			h := newHarness(t)
			if seed%3 > 0 { // otherwise time is still before the point from which fences follow T
				h.Ctx.NowMilli = 1_790_000_000_000
			}
			m := &dedupModel{h: h, keys: map[string]message{}, greatest: map[string]int64{}, tokens: []string{"nobody's"}, seen: seen}
			keys := []string{"a", "b", "{a}c", "d"}
			for range 300 {
				key := pick(keys...)
				switch n := rnd.IntN(100); {
				case n < 30:
					m.claim(key, 1+rnd.Int64N(60), 1+rnd.Int64N(90), randomOptions(rnd))
				case n < 65:
					token := m.tokens[rnd.IntN(len(m.tokens))]
					if k := m.live(key); k.state != "" && rnd.IntN(3) > 0 {
						token = k.token
					}
					result := []*string{nil, new(""), new("r"), new(strings.Repeat("r", rnd.IntN(3000)))}[rnd.IntN(4)]
					m.dedupAction(pick("ACCEPT", "ABANDON", "RENEW", "RENEW"), key, token, 1+rnd.Int64N(60), result)
				case n < 80:
					h.Ctx.NowMilli += rnd.Int64N(40)
				case n < 84:
					m.live(key)
					h.Do("DEL", key)
					m.keys[key] = message{}
				case n < 92:
					if to := pick(keys...); to != key {
						m.move(key, to, n < 88)
					}
				case n < 94:
					h.Do(pick("FLUSHALL", "FLUSHDB"))
					clear(m.keys)
				case n < 96:
					h.Do("SWAPDB", "0", "7")
					clear(m.keys)
					h.Do("FLUSHDB")
				default:
					restart(h, 1<<rnd.IntN(5))
				}
				for _, key := range keys {
					m.info(key)
				}
			}
			require.Greater(t, len(m.tokens), 20)
		})
	}
	require.Len(t, seen, claimRules)
}

// Fences grow even if time stands still. The test makes more claims in one millisecond than
// the millisecond has fences, on few keys, abandons each, and restarts from the log.
func TestFencesGrowWhileTimeStandsStill(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Ctx.NowMilli = 1_790_000_000_000
	last := map[string]int64{}
	for i := range 3 * 4096 {
		key := "k" + strconv.Itoa(i%3)
		token, fence := claims(h, key, "1000")
		require.Greater(t, fence, last[key])
		last[key] = fence
		require.Equal(t, ":1", h.Do("DEDUP", key, "ABANDON", token))
		if i%4000 == 3999 {
			h.Do("FLUSHALL")
			restart(h, 4)
		}
	}
	before := maps.Clone(last)
	h.Ctx.NowMilli++
	for key := range last {
		_, last[key] = claims(h, key, "1000")
		require.Greater(t, last[key], before[key])
	}
}
