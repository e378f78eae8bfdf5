package judge

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/testkit/routertest"
)

// httpidem has a test with the same rows.
func TestTheRulesThatTheMiddlewareHasToo(t *testing.T) {
	t.Parallel()
	rows := routertest.ReadTable(t).Rules.Rows
	require.NotEmpty(t, rows)
	for _, rule := range rows {
		routes := []string{fmt.Sprintf("%s, max-body: %d, verbatim-scope: %t", perUser, routertest.RuleMaxBodyBytes, rule.Verbatim)}
		if rule.CompareExcept != nil {
			routes[0] += ", compare-except: ['" + strings.Join(rule.CompareExcept, "', '") + "']"
		}
		if rule.Methods != nil { // the route then takes no other method
			routes = []string{routes[0] + ", methods: [" + strings.Join(rule.Methods, ", ") + "]", "pass: true"}
		}
		assert.Equal(t, cmp.Or(rule.Gateway, rule.Want), fateOfRetry(t, configOf(t, routes...), rule), rule.Name)
	}
}

func fateOfRetry(t *testing.T, c *settings.Gateway, rule routertest.Rule) string {
	_, first := verdictOn(t, c, rule.Request(false))
	rt, retry := verdictOn(t, c, rule.Request(true))
	err := retry.Err
	switch {
	case retry.Kind == Passes:
		return "passes"
	case retry.Kind == Refused:
	case retry.Name.ID != first.Name.ID:
		return "separate"
	case retry.Name.Fingerprint != first.Name.Fingerprint:
		return httpop.KeyReused.Name
	default:
		err = rt.CheckStamp(retry.Stamp, http.Header{httpop.StampHeader: {string(first.Stamp)}})
	}
	if f, refused := errors.AsType[*failure.Error](err); refused {
		return f.Problem.Name
	}
	return "replayed"
}
