package routertest

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
)

// RuleMaxBodyBytes is the limit for a body that the rules assume.
const RuleMaxBodyBytes = 4

// Rule is a row of the rules for methods, callers and stamps. The table explains its fields.
type Rule struct {
	Name                   string
	Methods, CompareExcept []string
	Verbatim               bool

	Method       string
	Long         bool
	First, Retry map[string]string

	Want, Gateway string
}

// Request returns the first request of the rule, or its retry.
func (rule Rule) Request(retry bool) *http.Request {
	header, body := map[string]string{"User": "ann", "Idempotency-Key": "k"}, "{}"
	if maps.Copy(header, rule.First); retry {
		maps.Copy(header, rule.Retry)
	}
	if rule.Long {
		body += strings.Repeat(" ", RuleMaxBodyBytes)
	}
	r := httptest.NewRequest(rule.Method, "/pay", strings.NewReader(body))
	for name, value := range header {
		if value != "" {
			r.Header.Set(name, value)
		}
	}
	return r
}
