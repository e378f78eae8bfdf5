package upstream

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPathKeepsTheClientsEscapes(t *testing.T) {
	for sent, want := range map[string]string{
		"":         "/",
		"/a%20b":   "/a%20b",
		"/a%2Fb":   "/a%2Fb",
		"/a%2Fb|c": "/a%2Fb%7Cc",
		"/a%2F b":  "/a%2F%20b",
		"/a%2Fé":   "/a%2F%C3%A9",
	} {
		u, err := url.Parse("http://shop" + sent)
		require.NoError(t, err)
		require.Equal(t, want, PathOf(u))
	}
}

func TestAnErrorLosesWhatItQuotes(t *testing.T) {
	require.Equal(t, "malformed [removed] in [removed]", WithoutQuotes(fmt.Sprintf("malformed %q in %q", `a "secret"`, "b")))
}
