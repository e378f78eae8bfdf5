package watch

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
)

type observed struct {
	*Route
	counts atomic.Int64
	log    strings.Builder
}

func newRoute(s Settings) *observed {
	o := &observed{}
	s.Retention = time.Hour
	o.Route = New(slog.New(slog.NewTextHandler(&o.log, nil)), func(string, Cause) { o.counts.Add(1) }).Route(s)
	return o
}

var payment = httptest.NewRequest(http.MethodPost, "/pay", nil)

// attemptOf returns a stored attempt with the nth random key.
func attemptOf(caller string, n int) Attempt {
	key, now := fmt.Sprintf("8e03978e-40d5-43e8-bc93-%012x", n), time.Now()
	return Attempt{
		Request: payment, Caller: caller, Key: key, ID: fmt.Sprintf("%x", sha256.Sum256([]byte(caller+key))), Fingerprint: "f",
		Arrived: now, Sent: now, Result: Stored,
	}
}

func TestWhichKeysAreRandom(t *testing.T) {
	t.Parallel()
	for _, key := range []string{
		"8e03978e-40d5-43e8-bc93-6894a57f9324", "8E03978E-40D5-43E8-BC93-6894A57F9324", "017f22e2-79b0-7cc3-98c4-dc0c0c07398f",
		"stripe-node-retry-8e03978e-40d5-43e8-bc93-6894a57f9324", "cafe8e03978e-40d5-43e8-bc93-6894a57f9324:1",
		"8e03978e40d543e8bc936894a57f9324", "pay_8e03978e40d543e8bc936894a57f9324_2", "01ARZ3NDEKTSV4RRFFQ69G5FAV", "01arz3ndektsv4rrffq69g5fav",
	} {
		require.True(t, IsRandom(key), key)
	}
	for _, key := range []string{
		"", "payout-may", "00000000-0000-0000-0000-000000000000", "8e03978e-40d5-43e8-bc93-6894a57f932",
		"2ed6657d-e927-568b-95e1-2665a8aea6a2", "5df41881-3aed-3515-88a7-2f4a814cf09e", "8e03978e-40d5-43e8-0c93-6894a57f9324",
		"8e03978e40d543e8bc936894a57f93248e03978e40d543e8bc936894a57f9324", "8e03978e40d543e8bc936894a57f93248e03978e",
		"20270104000000000000000001", "0e03978e40d543e8bc936894a5", "payoutmaypayoutmaypayoutma", "01-payout-for-the-year-end",
	} {
		require.False(t, IsRandom(key), key)
	}
}

func TestWhichCredentialsWillChange(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_800_000_000, 0)
	for _, authorization := range []string{
		"AWS4-HMAC-SHA256 Credential=a/20270104/eu/s3/aws4_request, Signature=0", `OAuth oauth_nonce="1", oauth_signature="a"`, `digest nonce="1"`,
	} {
		require.NotEmpty(t, changing(authorization, time.Time{}, now), authorization)
	}
	for _, authorization := range []string{"", "Digest", "Bearer sk_test_1", "Basic YW5uOnNlY3JldA==", "OAuth y0_token"} {
		require.Empty(t, changing(authorization, time.Time{}, now), authorization)
	}
	for left, want := range map[time.Duration]bool{-10 * time.Second: true, 24 * time.Hour: true, 24*time.Hour + time.Second: false, -48 * time.Hour: false} {
		require.Equal(t, want, changing("Bearer a.b.c", now.Add(left), now) != "", left)
	}
}

func TestTheTableHasAFixedSizeAndKeepsRecentRequests(t *testing.T) {
	t.Parallel()
	require.EqualValues(t, 4<<20, unsafe.Sizeof(table{}))
	const all, recent = 150_000, 30_000
	rt := newRoute(Settings{})
	for n := range all {
		rt.Ended(attemptOf("ann", n))
	}
	require.Zero(t, rt.counts.Load())
	found := func(from int) int64 {
		for n := from; n < from+recent; n++ {
			retry := attemptOf("ann", n)
			retry.Result = Failed // so it takes no other entry's place
			rt.Ended(retry)
		}
		return rt.counts.Swap(0)
	}
	require.Less(t, found(0), int64(recent/20))
	require.Greater(t, found(all-recent), int64(recent*97/100))
}

func TestTwoPrefixesShareNothing(t *testing.T) {
	t.Parallel()
	a := newRoute(Settings{Prefix: "a"})
	b := a.watch.Route(Settings{Prefix: "b", Retention: time.Hour})
	for _, key := range []string{"payout-may", attemptOf("", 1).Key} {
		attempt := attemptOf("ann", 1)
		attempt.Key = key
		a.Ended(attempt)
		attempt.Sent = time.Now()
		b.Ended(attempt)
	}
	b.Ended(attemptOf("bob", 2))
	a.Ended(attemptOf("ann", 2))
	require.Zero(t, a.counts.Load())
}

// In lease mode, a retry can take over from an attempt that still runs.
func TestAttemptsThatOverlapHaveLostNoRecord(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		rt, slow := newRoute(Settings{}), attemptOf("ann", 1)
		time.Sleep(time.Second)
		rt.Ended(attemptOf("ann", 1))
		slow.Result = NotRecorded
		rt.Ended(slow)
		rt.Ended(attemptOf("ann", 1))
		require.Zero(t, rt.counts.Load())
	})
}

func TestOfTwoCallersAtOnceOneIsCounted(t *testing.T) {
	t.Parallel()
	rt := newRoute(Settings{})
	for n := range 1000 {
		var both sync.WaitGroup
		both.Go(func() { rt.Ended(attemptOf("ann", n)) })
		both.Go(func() { rt.Ended(attemptOf("bob", n)) })
		both.Wait()
	}
	require.EqualValues(t, 1000, rt.counts.Load())
}

func TestTheLogGetsTenLinesASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		rt := newRoute(Settings{})
		for n := range 300 {
			rt.Ended(attemptOf("ann", n))
			rt.Ended(attemptOf("bob", n))
			time.Sleep(10 * time.Millisecond)
		}
		require.EqualValues(t, 300, rt.counts.Load())
		require.Equal(t, 30, strings.Count(rt.log.String(), "\n"))
	})
}

func TestAnAttemptCostsNoAllocation(t *testing.T) {
	rt, a := newRoute(Settings{}), attemptOf("ann", 1)
	a.Result = NotRecorded
	require.Zero(t, testing.AllocsPerRun(100, func() { rt.Ended(a) }))
	require.Empty(t, rt.log.String())
}
