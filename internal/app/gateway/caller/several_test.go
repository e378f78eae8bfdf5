package caller

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func callerOfToken(t *testing.T, setting string, token any) (string, error) {
	text, err := json.Marshal(token)
	require.NoError(t, err)
	var all claims
	require.NoError(t, json.Unmarshal(text, &all))
	return all.callerFrom(setting)
}

func TestSeveralClaimsNameOneCaller(t *testing.T) {
	for _, c := range []struct{ setting, token, want string }{
		{"sub,org_id", `{"sub":"auth0|ann","org_id":7}`, "sub=auth0|ann,org_id=7"},
		{"sub, org_id", `{"sub":"ann","org_id":"acme"}`, "sub=ann,org_id=acme"},
		{"sub,org_id", `{"sub":"Lee, Ann","org_id":"100%"}`, "sub=Lee%2C%20Ann,org_id=100%25"},
		{"sub,o.id,https://a.example/x", `{"sub":"a","o":{"id":"b"},"https://a.example/x":"c"}`, "sub=a,o.id=b,https://a.example/x=c"},
		{"sub", `{"sub":"sub=Lee, Ann"}`, "sub=Lee, Ann"},
	} {
		name, err := callerOfToken(t, c.setting, json.RawMessage(c.token))
		require.NoError(t, err)
		require.Equal(t, c.want, name)
	}
}

func TestATokenNeedsEachClaim(t *testing.T) {
	for _, org := range []any{nil, "", true, []string{"acme"}} {
		_, err := callerOfToken(t, "sub,org_id", map[string]any{"sub": "ann", "org_id": org})
		require.EqualError(t, err, "the token has no text or number in the claim org_id")
	}
	_, err := callerOfToken(t, "sub,org_id", map[string]any{"org_id": "acme"})
	require.EqualError(t, err, "the token has no text or number in the claim sub")
	_, err = callerOfToken(t, "sub,", map[string]any{"sub": "ann"})
	require.ErrorContains(t, err, "a comma without a claim")
}

func TestAClaimWithACommaInItsNameKeepsItsCaller(t *testing.T) {
	for _, value := range []string{"ann", "Lee, Ann", "last=Lee", "cn=ann,dc=example"} {
		name, err := callerOfToken(t, "last,first", map[string]any{"last,first": value, "last": "Lee", "first": "Ann"})
		require.NoError(t, err)
		require.Equal(t, value, name)
	}
}

func TestNoTwoTokensShareACaller(t *testing.T) {
	parts := []string{"", "x", ",", "%2C", " ", "%20", "%", "b=", ",b=x"}
	values := map[string]bool{}
	for _, first := range parts {
		for _, second := range parts[1:] {
			values[first+second] = true
		}
	}
	owners := map[string][2]string{}
	for a := range values {
		for b := range values {
			name, err := callerOfToken(t, "a,b", map[string]string{"a": a, "b": b})
			require.NoError(t, err)
			require.Zero(t, owners[name], name)
			owners[name] = [2]string{a, b}

			_, err = callerOfToken(t, "a,b", map[string]string{"a,b": name})
			require.ErrorContains(t, err, "could be the caller of another token")
		}
	}
}

func TestAClaimThatIsNotUTF8NamesNoCaller(t *testing.T) {
	for _, setting := range []string{"sub", "sub,org_id"} {
		for _, name := range []string{"m\xf6ller", `m\udcf6ller`, `m\ufffdller`} {
			_, err := claims{"sub": json.RawMessage(`"` + name + `"`), "org_id": json.RawMessage("7")}.callerFrom(setting)
			require.ErrorContains(t, err, "not UTF-8", "%s %q", setting, name)
		}
	}
}
