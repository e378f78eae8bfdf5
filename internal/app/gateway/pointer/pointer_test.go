package pointer

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
)

func jwt(claims string) string {
	return "eyJhbGciOiJIUzI1NiJ9." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".c2ln"
}

// The names are stored, so a later release must find them.
func TestTheNamesOfPointersNeverChange(t *testing.T) {
	t.Parallel()
	rt := &settings.Route{Prefix: "httpidem:", Service: "shop"}
	token := TokenIn(jwt(`{"sub":"ann","iss":"login","org_id":7,"exp":1}`))
	require.Equal(t, "httpidem:sent:684f82acbe8ad75e30a19430", keyOf(rt, nil, "8e03978e-40d5-43e8-bc93-6894a57f9324", "f", token))
	require.Equal(t, "httpidem:sent:8e6f076594ee774f0deaebcc", keyOf(rt, nil, "order-7", "f", token))

	id := strings.Repeat("f1", 32)
	require.Equal(t, value("\x02"+strings.Repeat("\xf1", 32)), newValue(id, true)[:33])
	require.Len(t, newValue(id, false), 37)
}

func TestWhenATokenExpires(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_800_000_000, 0)
	for _, authorization := range []string{"Bearer " + jwt(`{"exp":1800000000}`), "DPoP  " + jwt(`{"exp" : 1799999999.5}`), jwt(`{"exp":1.7e9}`)} {
		require.True(t, TokenIn(authorization).hasExpired(now), authorization)
	}
	for _, authorization := range []string{
		"", "Bearer sk_test_1", "Bearer SG.abc.def", "Bearer ey.%.x", "Bearer ey..", jwt(`null`), jwt(`[1]`), jwt(`{"exp"`), jwt(`{"exp":null}`),
		jwt(`{"exp":"1"}`), jwt(`{"exp":0}`), jwt(`{"exp":1800000001}`), jwt(`{"exp":1e300}`), jwt(`{"trial":{"exp":1}}`),
	} {
		require.False(t, TokenIn(authorization).hasExpired(now), authorization)
	}
}

func TestOneUserActsForSeveralAccounts(t *testing.T) {
	t.Parallel()
	user := func(claim, account, role string) []string {
		return TokenIn(jwt(`{"sub":"ann",` + strings.NewReplacer("ACCOUNT", account, "ROLE", role).Replace(claim) + `}`)).user()
	}
	for _, claim := range []string{
		`"org_id":"ACCOUNT"`, `"tid":"ACCOUNT"`, `"team_id":"ACCOUNT"`, `"teamId":"ACCOUNT"`, `"org_code":"ACCOUNT"`,
		`"o":{"id":"ACCOUNT","rol":"ROLE"}`, `"firebase":{"tenant":"ACCOUNT","sign_in_provider":"ROLE"}`,
	} {
		require.NotEqual(t, user(claim, "acme", "admin"), user(claim, "zenith", "admin"), claim)
		require.Equal(t, user(claim, "acme", "admin"), user(claim, "acme", "member"), claim)
	}
}
