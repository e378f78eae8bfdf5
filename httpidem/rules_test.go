package httpidem_test

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/internal/testkit/routertest"
)

// The gateway's package judge has a test with the same rows.
func TestTheRulesThatTheGatewayHasToo(t *testing.T) {
	rows, problemName := routertest.ReadTable(t).Rules.Rows, regexp.MustCompile(`\.md#([a-z-]+)`)
	require.NotEmpty(t, rows)
	for _, rule := range rows {
		s := newShop(t, httpidem.MemoryHold(), httpidem.Config{
			Scope:   func(r *http.Request) (string, error) { return r.Header.Get("User"), nil },
			Methods: rule.Methods, CompareExcept: rule.CompareExcept, VerbatimScope: rule.Verbatim, MaxBody: routertest.RuleMaxBodyBytes,
		}, succeed)
		var last *httptest.ResponseRecorder
		for _, retry := range []bool{false, true, true} { // only a second retry tells a separate operation from one that passes
			last = httptest.NewRecorder()
			s.ServeHTTP(last, rule.Request(retry))
		}
		got := map[int]string{1: "replayed", 2: "separate", 3: "passes"}[s.runs]
		if name := problemName.FindStringSubmatch(last.Body.String()); name != nil {
			got = name[1]
		}
		assert.Equal(t, rule.Want, got, rule.Name)
	}
}
