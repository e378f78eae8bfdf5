package jsonfield

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFind(t *testing.T) {
	for _, c := range []struct {
		text, path, want string
		ambiguous        bool
	}{
		{`{"a":{"b":9007199254740993}}`, "a.b", "9007199254740993", false},
		{`{"a":{"b":"\u0078"}}`, "a.b", "x", false},
		{`{"a":{"b":null}}`, "a.b", "", false},
		{`{"a":{"b":true}}`, "a.b", "", false},
		{`{"a":{"b":{}}}`, "a.b", "", false},
		{`{"a":1}`, "a.b", "", false},
		{`{"a":{"b":1}`, "a.b", "", false},
		{`{"a":1} {"a":2}`, "a", "", false},
		{`{"https://a.example/x":{"b.c":1}}`, "https://a.example/x.b.c", "1", false},
		{`{"a.b":1,"a":{"b":2}}`, "a.b", "2", false},
		{` [{"id":1},{"id":2}]`, "1.id", "2", false},
		{`[{"id":1},{"id":2}]`, "*.id", "1 2", false},
		{`[{"id":1},{}]`, "*.id", "", false},
		{`[{"id":1}]`, "1.id", "", false},
		{"[" + strings.Repeat("1,", MaxMembers) + "1]", "0", "", false},
		{`{"a":1,"a":2}`, "a", "2", true},
		{`{"a":1,"A":2}`, "a", "1", true},
		{`{"A":2}`, "a", "", true},
	} {
		values, ambiguous := Find([]byte(c.text), c.path)
		var texts []string
		for _, value := range values {
			texts = append(texts, Text(value))
		}
		require.Equal(t, c.want, strings.Join(texts, " "), c.text)
		require.Equal(t, c.ambiguous, ambiguous, c.text)
	}
}

// The members that the scanner finds are those that encoding/json finds.
func FuzzMembers(f *testing.F) {
	f.Add(` { "a\"" : [1, {"b":"}\\"} ] ,"\u0063":-1e3,"":null}`)
	f.Fuzz(func(t *testing.T, text string) {
		var want map[string]json.RawMessage
		if json.Unmarshal([]byte(text), &want) != nil || want == nil {
			return
		}
		got := map[string]json.RawMessage{}
		for _, m := range eachMember([]byte(text)) {
			got[string(m.name)] = m.value
		}
		require.Equal(t, want, got)
	})
}
