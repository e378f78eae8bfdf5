package settings

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// requireErrors takes the settings of a route, and a part of its only error, or "" for none.
func requireErrors(t *testing.T, wanted map[string]string) {
	t.Helper()
	for route, want := range wanted {
		_, err := read(t, routes(route))
		if want == "" {
			require.NoError(t, err, route)
			continue
		}
		require.ErrorContains(t, err, want, route)
		require.NotContains(t, err.Error(), "\n", "one mistake has one error")
	}
}

func TestTheSettingsOfAnAuthService(t *testing.T) {
	const asks = "scope: 'auth:/me', "
	requireErrors(t, map[string]string{
		asks + "auth-field: data.me2.id, auth-body: '{}', guests: pass": "",

		asks + "auth-field: items.0.id":           "may be another user",
		asks + "auth-field: 'items[0].id'":        "may be another user",
		asks + "auth-field: 'items.*.id'":         "may be another user",
		asks + "auth-field: '+0.id'":              "may be another user",
		asks + "auth-field: 'body:id'":            "such as record.id",
		asks + "auth-field: 'record.'":            "such as record.id",
		asks + "auth-field: id, auth-header: Id":  "auth-field replaces auth-header",
		asks + "auth-body: '{me{id}}'":            "auth-body must be JSON",
		asks + "guests: allow":                    "one of refuse, pass",
		"scope: authorization, guests: pass":      "guests needs the scope auth:",
		"scope: authorization, auth-field: id":    "auth-field needs the scope auth:",
		"scope: authorization, auth-body: 'true'": "auth-body needs the scope auth:",
	})
}
