package settings

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRefusedPaths(t *testing.T) {
	for routes, want := range map[string]string{
		"/orders/{id} scope: shared":                                       `^POST /orders/ gets 400.* a route for /orders .*optional: true.*$`,
		"/t/{a}/{b} scope: shared, methods: [PUT]":                         `^PUT /t/{a}/ gets 400.*$`,
		"/hooks/{tenant} webhook: slack, secret-env: SET":                  `^POST /hooks/ gets 400.* the path /hooks,.*$`,
		"/orders/{id} scope: shared|/orders scope: shared, optional: true": `^$`,
		"/orders/{id}/refunds scope: shared|/files/{name} pass: true":      `^$`,
	} {
		g, err := read(t, routesWith(append(strings.Split(routes, "|"), "/ pass: true")...))
		require.NoError(t, err)
		require.Regexp(t, want, strings.Join(g.RefusedPaths(), "\n"))
		require.Empty(t, g.Warnings)
	}
}
