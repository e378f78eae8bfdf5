package gateway

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheStartNamesAPermissionOnlyIfRequestsNeedIt(t *testing.T) {
	for name, c := range map[string]struct{ settings, rules, missing string }{
		"other keys":      {"", "~order:* +idem +dedup +limit", "+dedup +limit ~httpidem:*"},
		"only reading":    {"", "%R~httpidem:* +dedup +limit", "+dedup +limit ~httpidem:*"},
		"no LIMIT":        {"", "~httpidem:* +dedup", "+limit ~httpidem:*"},
		"no IDEM":         {", mode: strict", "~httpidem:* +dedup +limit", "+idem ~httpidem:*"},
		"another prefix":  {", prefix: 'shop:'", "~httpidem:* +dedup +limit", "+dedup +limit ~shop:*"},
		"the least":       {"", "~httpidem:* +dedup +limit", ""},
		"no quota":        {", new-keys: off", "~httpidem:* +dedup", ""},
		"narrow patterns": {", mode: strict", "~httpidem:{*} ~httpidem:quota:* +idem +limit", ""},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				f.useUser(c.rules + " ~hapax-gateways:* +get +set +info")
				g := f.start("scope: shared" + c.settings)
				if c.missing == "" {
					require.Empty(f, f.alarms())
					g.pay("k").is(f.T, http.StatusOK, "")
				} else {
					require.Contains(f, f.alarms(), `rules="`+c.missing+`"`)
					g.pay("k").is(f.T, http.StatusServiceUnavailable, "store-unavailable")
				}
			})
		})
	}
}

// useUser gives the next gateways a user with these ACL rules.
func (f *fleet) useUser(rules string) {
	command := []any{"ACL", "SETUSER", "gateway", "on", ">password"}
	for rule := range strings.FieldsSeq(rules) {
		command = append(command, rule)
	}
	require.NoError(f, f.rdb.Do(f.Context(), command...).Err())
	f.options.Username, f.options.Password = "gateway", "password"
}
