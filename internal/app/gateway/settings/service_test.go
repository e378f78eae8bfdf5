package settings

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnInboxOnASharedStoreAsksForItsService(t *testing.T) {
	const hook = "webhook: github, secret-env: S, "
	g, err := read(t, routes(hook+"path: /a, inbox: true", hook+"path: /b, inbox: true", hook+"path: /named, inbox: true, service: shop", hook+"path: /direct, inbox: false"))
	require.NoError(t, err)
	require.Len(t, g.Warnings, 1)
	require.Regexp(t, "Set service .* on these routes: /a, /b$", g.Warnings[0])

	reloaded, err := g.Reread()
	require.NoError(t, err)
	require.Empty(t, reloaded.Warnings)

	g.input.OwnStore = true
	embedded, err := Read(g.input)
	require.NoError(t, err)
	require.Empty(t, embedded.Warnings)
}
