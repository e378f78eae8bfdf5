package settings

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
)

func inUTF16(text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = append(b, byte(unit), byte(unit>>8))
	}
	return string(b)
}

func withSecret(t *testing.T, sender, content string) (secrets, warnings []string, err error) {
	file := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
	if sender == "adyen" {
		sender += "\n  id-version: 2"
	}
	g, err := read(t, head+"  webhook: "+sender+"\n  inbox: false\n  secret-file: "+file)
	if err != nil {
		require.NotContains(t, err.Error(), "hidden")
		return nil, nil, err
	}
	for _, secret := range g.Routes[0].Webhook.Secrets {
		secrets = append(secrets, string(secret))
	}
	return secrets, g.Warnings, nil
}

// A secret that is read wrongly would show only when real webhooks are refused.
func TestSecretsAsPeopleSaveThem(t *testing.T) {
	for sender, secret := range map[string][2]string{
		"stripe": {"whsec_hidden", "whsec_hidden"}, "standard": {"whsec_aGlkZGVuIQ==", "hidden!"}, "adyen": {"68696464656E", "hidden"},
	} {
		for _, form := range []string{
			"@", "@\r\n", "\ufeff@ \t\r\n\r\n", "@\r", "\u200b@\u00a0", "@\r\n\x1a", `"@"`, "'@'\n", "“@”", `"@" ` + "\r\n",
			"STRIPE=@", "webhook_secret = @", `export SIGNING_SECRET="@"`, `set "SECRET=@"`, `$env:SECRET = '@'`, "secret: @",
			"# live\n@\n# end", "@ # live", `SECRET="@" # live`, "SECRET=@ # live", "# caf\xe9\n@",
		} {
			content := strings.Replace(form, "@", secret[0], 1)
			for _, saved := range []string{content, inUTF16("\ufeff" + content)} {
				secrets, warnings, err := withSecret(t, sender, saved)
				require.NoError(t, err, "%q", saved)
				require.Contains(t, secrets, secret[1], "%q", saved)
				require.Empty(t, warnings, "%q", saved)
			}
		}
	}
}

func TestASecretCountsAsItIsWritten(t *testing.T) {
	for _, secret := range []string{`"in quotes"`, "KEY=longer-value", "#hidden", "two # words"} {
		secrets, _, err := withSecret(t, "github", secret+"\n")
		require.NoError(t, err)
		require.Equal(t, secret, secrets[0])
	}
}

func TestNoShortPartOfASecretCanSign(t *testing.T) {
	for _, secret := range []string{"aGlkZGVuIQ==", "HIDDEN22======", "HIDDEN=", "KEY=x", "hidden7=Xq3$p9", "a #hidden", `""`, `" "`} {
		secrets, _, err := withSecret(t, "github", secret)
		require.NoError(t, err)
		require.Equal(t, []string{secret}, secrets)
	}
}

func TestADoubtfulSecretIsNamedAtTheStart(t *testing.T) {
	for content, want := range map[string]string{"hidden\nhidden2\n": "one line", "hidden\xe9": "UTF-8", "# a\n# b\n": "empty"} {
		_, _, err := withSecret(t, "github", content)
		require.ErrorContains(t, err, want)
	}
	for content, sender := range map[string]string{
		"sk_live_hidden": "stripe", "${hidden}": "github", `"hidden`: "github", "APP_SECRET=": "github", "x=hidden": "github", `{"secret": "hidden"}`: "github",
	} {
		_, warnings, err := withSecret(t, sender, content)
		require.NoError(t, err)
		require.Len(t, warnings, 1, content)
		require.NotContains(t, warnings[0], "hidden")
	}
}
