package acl

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func load(t *testing.T, u *Users, text string) (warnings []string) {
	t.Helper()
	warnings, err := u.Load("f", text)
	require.NoError(t, err, text)
	return warnings
}

func TestLinesAsPeopleWriteThem(t *testing.T) {
	t.Parallel()
	want := user(t, "on >x ~a +get").String()
	for _, text := range []string{
		"# for reports\n  #user bob off\nuser bob on >x ~a +get", "\u00a0\n\tuser\tbob  on\u00a0>x\u00a0 ~a +get\u00a0\n",
		"user\u00a0bob\u00a0on\u00a0>x\u00a0~a\u00a0+get\n", `user bob on >x "~\x61" +get`,
	} {
		u := NewUsers(small)
		require.Empty(t, load(t, u, text))
		require.Equal(t, want, u.Get("bob").Rights().String(), text)
	}
	u := NewUsers(small)
	require.Equal(t, []string{"f:1 has a curly quote (U+201C), which counts as a part of a name, password or pattern"},
		load(t, u, "user \"bob\" on >“x”"))
	require.NotNil(t, u.Login(`"bob"`, "“x”"), "as in Redis")
	require.Equal(t, []string{"f has no users, so the user default may do everything"}, load(t, u, "# user bob on"))
}

func TestErrorsNameTheWordButNoPassword(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"user bob allkey":            "operation 'allkey': Syntax error",
		"user bob >hidden nopsas":    "operation 'nopsas': Syntax error",
		"user bob %X~a":              "operation '%X~a': Syntax error",
		"user bob ~* ~a":             "operation '~a': Adding a pattern",
		"user bob (+gte >hidden)":    "operation '+gte': Unknown command",
		"user bob (>hidden +get)":    "Syntax error (rule 1, which is not shown",
		"user bob on hidden":         "Syntax error (rule 2, which is not shown",
		"user bob on >very hidden":   "Syntax error (rule 3, which is not shown",
		"user bob db=0,1":            "operation 'db=0,1': Hapax cannot limit a user to some databases",
		"user bob +@all –get":        "The line has a dash that is not - (U+2013)",
		"user bob +get\u200b":        `operation '+get\u200b'`,
		"user bob on # hidden":       "A comment needs a line of its own",
		"user bob ~a\u00a0nopass":    "word 3 has a no-break space (U+00A0)",
		"user bob\u3000nopass on":    "word 2 has an unusual space (U+3000)",
		"user bob +set|a\u00a0+@all": "word 3 has a no-break space",
	} {
		_, err := NewUsers(small).Load("f", line)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hidden")
	}
}

// Whatever ACL SETUSER accepts, the file gives the same rights again.
func TestTextReadsBack(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) string { return from[rnd.IntN(len(from))] }
	text := func() (s string) {
		for range rnd.IntN(4) {
			s += pick("a", "*", "nopass", "user eve on", "\u00a0", "\u0085", "\u2028", "\ufeff", "\n", "\r", " ", "\x00", "\xff", "\xc2",
				"(", ")", `"`, `\`, `\x41`, `""`, "#", "|", "İ")
		}
		return s
	}
	rule := func() string {
		if rnd.IntN(2) == 0 {
			return pick("on", "nopass", "+@all", "-@admin", "+@write", "+config", "-config|set", "-set", "+replconf", "resetkeys", "%RW~*")
		}
		return pick("~", "%R~", "%W~", "&", "+set|", ">") + text()
	}
	for range 2000 {
		u, name := NewUsers(small), text()
		u.AllChannels(rnd.IntN(2) == 0)
		for range 8 { // many are refused
			_ = u.Set(name, []string{pick(rule(), rule(), "("+rule()+" "+rule()+")")})
		}
		saved, err := u.Text()
		require.NoError(t, err, u.text())
		again := NewUsers(small)
		load(t, again, saved)
		require.Len(t, again.All(), len(u.All()), saved)
		for _, user := range u.All() {
			require.Equal(t, user.Rights().Describe(), again.Get(user.Name).Rights().Describe(), saved)
			for i, s := range user.Rights().selectors {
				require.Equal(t, s.allows, again.Get(user.Name).Rights().selectors[i].allows, saved)
			}
		}
	}
}

func TestTextThatReadsBackDifferentlyIsRefused(t *testing.T) {
	t.Parallel()
	u := NewUsers(small)
	require.NoError(t, u.Set("bob", nil))
	u.Get("bob").Rights().selectors[0].rules = []string{"nopass"}
	_, err := u.Text()
	require.ErrorContains(t, err, "other permissions")
}
