package settings

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnErrorPageMustBeHTML(t *testing.T) {
	t.Chdir(t.TempDir())
	read := func(file string) (*Gateway, error) {
		return Read(Input{Flags: map[string][]string{"upstream": {"http://a"}, "service": {"shop"}, "scope": {"authorization"}, "error-page": {file}}})
	}
	_, err := read("absent.html")
	require.ErrorContains(t, err, "--error-page cannot be read: open absent.html")
	_, err = read(".")
	require.ErrorContains(t, err, "is a directory")
	for content, want := range map[string]string{
		"": "without HTML", "whsec_1\n": "without HTML", "<p>D\xe9sol\xe9": "not UTF-8",
		strings.Repeat("<", maxErrorPageBytes+1): "more than 256KB",
	} {
		require.NoError(t, os.WriteFile("error.html", []byte(content), 0o600))
		_, err := read("error.html")
		require.ErrorContains(t, err, want)
	}
	require.NoError(t, os.WriteFile("error.html", []byte("\xff\xfe<\x00p\x00>\x00"), 0o600))
	g, err := read("error.html")
	require.NoError(t, err)
	require.Equal(t, "<p>", g.Routes[0].ErrorPage, "Notepad's UTF-16 is converted")
}
