package gateway

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const asParts = "Content-Type: multipart/form-data; boundary=b"

// partsOf returns a multipart form with fields such as id=7.
func partsOf(fields ...string) (body string) {
	for _, field := range fields {
		name, value, _ := strings.Cut(field, "=")
		body += "--b\r\nContent-Disposition: form-data; name=\"" + name + "\"\r\n\r\n" + value + "\r\n"
	}
	return body + "--b--\r\n"
}

// The field 0 has the action's earlier state, which the second submission may change.
func TestAServerActionPaysOnce(t *testing.T) {
	t.Parallel()
	recipe := regexp.MustCompile("`(compare-except: .*form:0.*?)`").FindStringSubmatch(readPage(t, "forms.md"))
	require.NotNil(t, recipe)
	g := start(t, newService(t, nil), oneRoute(shared+", optional: true, key-from: 'form:key', "+recipe[1]))
	submit := func(key, state string) answer {
		return g.do("POST /checkout", partsOf("_1_key="+key, "0=["+state+`,"$K1"]`), asParts, "Next-Action: 7f")
	}
	submit("a", "null").is(t, 201, "run 1")
	submit("a", `{"paid":true}`).is(t, 201, "run 1")
	submit("b", "null").is(t, 201, "run 2")
}
