package caller

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/require"
)

// issuer publishes one key, and has the clock of a test.
type issuer struct {
	key              atomic.Pointer[jose.JSONWebKey] // nil during an outage
	fetches, seconds atomic.Int64
	check            Func
}

func newKey(id string) *jose.JSONWebKey {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	return &jose.JSONWebKey{Key: key, KeyID: id, Algorithm: "ES256"}
}

func newIssuer(t testing.TB, key *jose.JSONWebKey) *issuer {
	i := &issuer{}
	i.key.Store(key)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		i.fetches.Add(1)
		if key := i.key.Load(); key == nil {
			w.WriteHeader(http.StatusBadGateway)
		} else {
			public, _ := json.Marshal(key.Public())
			fmt.Fprintf(w, `{"keys":[{"kty":"future"},{"kty":"oct","k":"%s"},%s]}`, base64.RawURLEncoding.EncodeToString(sharedSecret), public)
		}
	}))
	t.Cleanup(s.Close)
	services := NewServices()
	services.now = func() time.Time { return time.Unix(1000+i.seconds.Load(), 0) }
	i.check = services.JWT(Tokens{JWKS: s.URL, Issuers: []string{"us"}, Audiences: []string{"pay"}, Claim: "sub"})
	return i
}

var sharedSecret = make([]byte, 32)

func (i *issuer) caller(token string) (string, error) {
	return i.check(&http.Request{Header: http.Header{"Authorization": {"bearer " + token}}})
}

func sign(t testing.TB, key *jose.JSONWebKey, changes map[string]any) string {
	claims := map[string]any{"iss": "us", "aud": []string{"other", "pay"}, "sub": "ann", "exp": 1e6}
	maps.Copy(claims, changes)
	maps.DeleteFunc(claims, func(_ string, v any) bool { return v == nil })
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key}, nil)
	require.NoError(t, err)
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	require.NoError(t, err)
	return token
}

func TestWhichTokensNameACaller(t *testing.T) {
	key := newKey("a")
	i := newIssuer(t, key)
	for want, changes := range map[string]map[string]any{"ann": nil, "9007199254740993": {"sub": int64(9007199254740993)}} {
		name, err := i.caller(sign(t, key, changes))
		require.NoError(t, err)
		require.Equal(t, want, name)
	}
	encode := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
	wrong := []string{
		"", "a.b.c", sign(t, newKey("a"), nil), sign(t, newKey("b"), nil),
		sign(t, &jose.JSONWebKey{Key: sharedSecret, Algorithm: "HS256"}, nil),
		encode(`{"alg":"none"}`) + "." + encode(`{"iss":"us","aud":"pay","sub":"ann","exp":1000000}`) + ".",
	}
	for _, changes := range []map[string]any{
		{"exp": 900}, {"exp": nil}, {"nbf": 2000}, {"iss": "them"}, {"iss": nil}, {"aud": "other"}, {"aud": nil},
		{"sub": nil}, {"sub": ""}, {"sub": true}, {"sub": []string{"ann"}},
	} {
		wrong = append(wrong, sign(t, key, changes))
	}
	for n, token := range wrong {
		_, err := i.caller(token)
		require.ErrorIs(t, err, ErrRejected, n)
	}
	require.EqualValues(t, 1, i.fetches.Load(), "an unknown key id does not cause a fetch each time")
}

func TestKeysFollowTheIssuer(t *testing.T) {
	first, second := newKey("a"), newKey("b")
	i := newIssuer(t, nil)
	after := func(d time.Duration, key *jose.JSONWebKey) error {
		i.seconds.Add(int64(d.Seconds()))
		_, err := i.caller(sign(t, key, nil))
		return err
	}
	require.ErrorIs(t, after(0, first), ErrUnavailable)
	i.key.Store(first)
	require.NoError(t, after(fetchPause, first))
	i.key.Store(second)
	require.NoError(t, after(fetchPause, second), "a new key is fetched at once")
	require.ErrorIs(t, after(0, first), ErrRejected)

	i.key.Store(first)
	require.NoError(t, after(keysFresh+time.Second, second))
	require.Eventually(t, func() bool { return after(0, second) != nil }, time.Minute, time.Millisecond, "a withdrawn key ends")

	i.key.Store(nil)
	require.NoError(t, after(keysUsable/2, first), "known keys outlast an outage")
	require.ErrorIs(t, after(keysUsable, first), ErrUnavailable)
}

func TestANewKeyNeedsNoNewID(t *testing.T) {
	for _, id := range []string{"same", ""} {
		first, second, forged := newKey(id), newKey(id), newKey(id)
		i := newIssuer(t, first)
		after := func(d time.Duration, key *jose.JSONWebKey, changes map[string]any) error {
			i.seconds.Add(int64(d.Seconds()))
			_, err := i.caller(sign(t, key, changes))
			return err
		}
		require.NoError(t, after(0, first, nil))
		require.ErrorIs(t, after(fetchPause, first, map[string]any{"exp": 1}), ErrRejected)
		require.EqualValues(t, 1, i.fetches.Load(), "an expired token causes no fetch")

		i.key.Store(second)
		require.NoError(t, after(0, second, nil))
		for range 10 {
			require.ErrorIs(t, after(fetchPause/2, forged, nil), ErrRejected)
		}
		require.EqualValues(t, 2+5, i.fetches.Load(), "wrong signatures cause one fetch in each pause")

		i.key.Store(nil)
		require.ErrorIs(t, after(fetchPause, forged, nil), ErrUnavailable, "it may be the issuer's next key")
		require.NoError(t, after(0, second, nil))
	}
}

func TestALongJWKS(t *testing.T) {
	key := newKey("a")
	public, err := json.Marshal(key.Public())
	require.NoError(t, err)
	fetchWith := func(paddingBytes int) ([]jose.JSONWebKey, error) {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"keys":[%s%s]}`, strings.Repeat(" ", paddingBytes), public)
		}))
		defer s.Close()
		return (&keySet{address: s.URL, client: s.Client()}).fetch()
	}
	keys, err := fetchWith(2 << 20)
	require.NoError(t, err)
	require.Len(t, keys, 1)
	_, err = fetchWith(maxKeysBytes)
	require.ErrorContains(t, err, "limit of 16 MB")
}

func FuzzToken(f *testing.F) {
	key := newKey("a")
	i := newIssuer(f, key)
	f.Add(sign(f, key, nil))
	f.Add(sign(f, newKey("a"), map[string]any{"sub": "bob"}))
	f.Fuzz(func(t *testing.T, token string) {
		if name, err := i.caller(token); err == nil {
			require.Equal(t, "ann", name)
		}
	})
}
