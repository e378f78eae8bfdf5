package acl

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// small has a command for each case that rules distinguish.
var small = &Catalog{
	Categories: []string{"read", "write", "admin", "empty"},
	Commands: []Command{
		{Name: "get", Container: -1, Categories: []string{"read"}},
		{Name: "set", Container: -1, Categories: []string{"write"}},
		{Name: "config", Container: -1},
		{Name: "config|get", Container: 2, Categories: []string{"admin"}},
		{Name: "config|set", Container: 2, Categories: []string{"admin"}},
		{Name: "auth", Container: -1, Always: true},
		{Name: "publish", Container: -1},
	},
	Missing: func(name string) bool { return name == "replconf" || name == "config|later" || name == "@json" },
}

const (
	get = iota
	set
	config
	configGet
	configSet
	auth
	publish
)

func user(t *testing.T, rules string) *Rights {
	t.Helper()
	u := NewUsers(small)
	require.NoError(t, u.Set("bob", strings.Fields(rules)))
	return u.Get("bob").Rights()
}

func TestRulesAndTheirText(t *testing.T) {
	t.Parallel()
	f := func(rules, want string) {
		t.Helper()
		r := user(t, rules)
		require.Equal(t, want, r.String(), rules)
		require.Equal(t, want, user(t, want).String(), "the text gives the same rights")
	}
	f("", "off sanitize-payload resetchannels -@all")
	f("on nopass +@all ~* &*", "on nopass sanitize-payload ~* &* +@all")
	f("ON ALLCOMMANDS AllKeys allchannels -GET", "on sanitize-payload ~* &* +@all -get")
	f("~a %R~b %w~c %R~d %W~d ~a", "off sanitize-payload ~a %R~b %W~c ~d resetchannels -@all")
	f("+config|get +config -config|set +config|set", "off sanitize-payload resetchannels -@all +config +config|set")
	f("+config|get +@admin +config", "off sanitize-payload resetchannels -@all +@admin +config")
	f("+set|x +set|y", "off sanitize-payload resetchannels -@all +set|x +set|y")
	f("+get (~a +set) ( ~b  &c )", "off sanitize-payload resetchannels -@all +get (~a resetchannels -@all +set) (~b resetchannels &c -@all)")
	f("on >x nopass +get (~a) reset skip-sanitize-payload", "off skip-sanitize-payload resetchannels -@all")
	f("skip-idem-protect", "off sanitize-payload skip-idem-protect resetchannels -@all")
	f("SKIP-IDEM-PROTECT +@all Idem-Protect", "off sanitize-payload resetchannels +@all")
	f("skip-idem-protect reset", "off sanitize-payload resetchannels -@all")
	f("+replconf -@JSON +config -config|later", "off sanitize-payload resetchannels -@all +replconf -@json +config -config|later")
	f("alldbs +get (alldbs)", "off sanitize-payload resetchannels -@all +get (resetchannels -@all)")
	f("%R~* ~a %W~*", "off sanitize-payload %RW~* ~a resetchannels -@all")
	f("(~a) clearselectors", "off sanitize-payload resetchannels -@all")
	const digestX = "2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881"
	f("nopass >x >x #"+digestX, "off sanitize-payload #"+digestX+" resetchannels -@all")
	f(">x >y <y", "off sanitize-payload #"+digestX+" resetchannels -@all")
}

func TestWrongRules(t *testing.T) {
	t.Parallel()
	u := NewUsers(small)
	require.NoError(t, u.Set("bob", []string{"+get"}))
	f := func(want error, rules ...string) {
		t.Helper()
		require.ErrorContains(t, u.Set("bob", append([]string{"on"}, rules...)), want.Error(), rules)
		require.False(t, u.Get("bob").Rights().Enabled, "all or none")
	}
	for _, rule := range []string{"x", "(skip-idem-protect)", "%~a", "%X~a", "%RR~a", "~a b", "&a b", "+config|", "(on)"} {
		f(errSyntax, rule)
	}
	for _, rule := range []string{"+x", "-x", "+@x", "-set|a", "+config|x", "+x|y"} {
		f(errUnknown, rule)
	}
	for _, rule := range []string{"db=0,1", "resetdbs", "(db=1 +get)"} {
		f(errDatabases, rule)
	}
	f(errKeysAfter, "~*", "~a")
	f(errChansAfter, "&*", "&a")
	f(errDeeperFirst, "+config|get|x")
	f(errHash, "#1234")
	f(errHash, "!1234")
	f(errNoSuchPassword, "<x")
	require.EqualError(t, u.Set("bob", []string{"on", "(~a", "+get"}), "Unmatched parenthesis in acl selector starting at '(~a'.")
	require.Error(t, u.Set("a b", nil))
}

func TestCheck(t *testing.T) {
	t.Parallel()
	f := func(want Reason, rules string, command int, access Access, args ...string) {
		t.Helper()
		request := [][]byte{[]byte("name")}
		for _, a := range args {
			request = append(request, []byte(a))
		}
		got, at := user(t, rules).Check(command, request, []Names{{First: 1, Last: len(args), Step: 1, Access: access}})
		require.Equal(t, want, got, "%s: %d %q", rules, command, args)
		if want > DeniedCommand {
			require.Equal(t, len(args), at, "the last argument is the one that is denied")
		}
	}
	f(DeniedCommand, "~*", get, Read, "a")
	f(Allowed, "~* +get", get, Read, "a")
	f(Allowed, "", auth, 0)
	f(DeniedKey, "~a* +get", get, Read, "ab", "b")
	f(Allowed, "%R~a +get", get, Read, "a")
	f(DeniedKey, "%R~a +get", get, Write, "a")
	f(DeniedKey, "%R~* %W~a +get", get, Read|Write, "a") // one pattern must allow both
	f(Allowed, "%W~a +get", get, 0, "a")
	f(Allowed, "(~a +get) (~b +set)", set, Write, "b")
	f(DeniedKey, "(~a +get) (~b +set)", set, Write, "a") // no selector allows all of it
	f(Allowed, "&news.* +publish", publish, Channel, "news.a")
	f(DeniedChannel, "&news.* +publish", publish, Channel, "news")
	f(DeniedChannel, "&news.* +publish", publish, Pattern, "news.a")
	f(Allowed, "&news.* +publish", publish, Pattern, "news.*")
	f(Allowed, "~* +set|Ok", set, Write, "oK")
	f(DeniedCommand, "~* +set|ok", set, Write, "no")
	f(Allowed, "+config", configSet, 0)
	f(DeniedCommand, "+config -config|set", configSet, 0)
	f(Allowed, "+@admin", configGet, 0)
	f(DeniedCommand, "+@admin", config, 0)
}

func TestFullRightsNeedNoCheck(t *testing.T) {
	t.Parallel()
	require.True(t, NewUsers(small).Default.Rights().Full)
	require.True(t, user(t, "+@all ~* &*").Full)
	require.True(t, user(t, "(+@all ~* &*)").Full)
	require.False(t, user(t, "+@all ~*").Full)
	require.False(t, user(t, "+@all -get ~* &*").Full)
}

// Only its own rule lets a user change protected records, so +@all protects as well as before.
func TestFullRightsKeepRecords(t *testing.T) {
	t.Parallel()
	u := NewUsers(small)
	require.False(t, u.Default.Rights().SkipsIdemProtect)
	require.False(t, user(t, "allcommands allkeys allchannels").SkipsIdemProtect)
	require.NoError(t, u.Set(DefaultUser, []string{"skip-idem-protect"}))
	require.True(t, u.Default.Rights().SkipsIdemProtect)
	load(t, u, "")
	require.False(t, u.Default.Rights().SkipsIdemProtect, "a file that does not describe this user")
}

func TestLogins(t *testing.T) {
	t.Parallel()
	u := NewUsers(small)
	login := func(name, password string) bool { return u.Login(name, password) != nil }
	require.True(t, login("default", "any"))
	u.Require("secret")
	require.False(t, login("default", "any"))
	require.True(t, login("default", "secret"))
	require.NoError(t, u.Set("default", []string{">second"}))
	u.Require("secret")
	require.True(t, login("default", "second"), "the same requirepass as before changes nothing")
	u.Require("")
	require.True(t, u.Default.Rights().Open())

	require.NoError(t, u.Set("bob", []string{">x", ">y"}))
	require.False(t, login("bob", "x"), "off")
	require.NoError(t, u.Set("bob", []string{"on"}))
	require.True(t, login("bob", "x"))
	require.True(t, login("bob", "y"))
	require.False(t, login("bob", "z"))
	require.False(t, login("nobody", "x"))
}

func TestLoad(t *testing.T) {
	t.Parallel()
	u := NewUsers(small)
	require.NoError(t, u.Set("bob", []string{"+get"}))
	require.NoError(t, u.Set("eve", nil))
	bob, eve, before := u.Get("bob"), u.Get("eve"), u.text()
	const wrong = "user bob on\n\nuser bob off\nfoo\nuser eve +nosuch\nuser dan >secret <other\n"
	_, err := u.Load("f", wrong)
	require.EqualError(t, err, "f:3: Duplicate user found. A user can only be defined once in config files. "+
		"f:4 should start with user keyword followed by the username. "+
		"f:5: Error in applying operation '+nosuch': Unknown command or category name in ACL. "+
		"f:6: "+errNoSuchPassword.Error()+" (rule 2, which is not shown because it may be a password). "+
		"WARNING: ACL errors detected, no change to the previously active ACL rules was performed")
	require.Equal(t, before, u.text())

	u.Require("secret")
	load(t, u, "user bob on +set\n  user new ~a (~b +get)\r\n")
	require.Same(t, bob, u.Get("bob"), "connections of this user stay")
	require.True(t, eve.Rights().Deleted)
	require.Nil(t, u.Get("eve"))
	require.NotNil(t, u.Login("default", "secret"), "who is not in the file has the password of requirepass")
	require.Nil(t, u.Login("default", "x"))
	text := u.text()
	load(t, u, text)
	require.Equal(t, text, u.text())
}

func TestDelete(t *testing.T) {
	t.Parallel()
	u := NewUsers(small)
	require.NoError(t, u.Set("bob", nil))
	_, err := u.Delete([]string{"bob", "default"})
	require.EqualError(t, err, "The 'default' user cannot be removed")
	bob := u.Get("bob")
	deleted, err := u.Delete([]string{"bob", "nobody", "bob"})
	require.NoError(t, err)
	require.Equal(t, 1, deleted)
	require.True(t, bob.Rights().Deleted)
}

func TestLog(t *testing.T) {
	t.Parallel()
	var l Log
	l.Add(Entry{})
	require.Empty(t, l.Latest(10))
	l.SetMax(2)
	add := func(object string, atMilli int64) {
		l.Add(Entry{Reason: DeniedKey, Object: object, LatestMilli: atMilli})
	}
	add("a", 1)
	add("b", 2)
	add("a", 3)
	require.Equal(t, []Entry{
		{ID: 0, Count: 2, Reason: DeniedKey, Object: "a", CreatedMilli: 1, LatestMilli: 3},
		{ID: 1, Count: 1, Reason: DeniedKey, Object: "b", CreatedMilli: 2, LatestMilli: 2},
	}, l.Latest(10))
	add("a", 4+sameEntryMilli)
	require.Equal(t, int64(2), l.Latest(1)[0].ID, "too late to share an entry")
	require.Len(t, l.Latest(10), 2)
	add(strings.Repeat("x", 2*objectBytes), 5)
	require.Len(t, l.Latest(1)[0].Object, objectBytes)
	l.Reset()
	require.Empty(t, l.Latest(10))
}

func TestFailedLoginsSlowTheNextOnes(t *testing.T) {
	t.Parallel()
	var f Failures
	require.Zero(t, f.WaitMilli("10.0.0.1:1", "bob", 0))
	for i := range freeFailures {
		require.Zero(t, f.WaitMilli("10.0.0.1:1", "bob", 0))
		f.Note("10.0.0.1:"+strconv.Itoa(i), "bob", 0)
	}
	require.Equal(t, firstWaitMilli, f.WaitMilli("10.0.0.1:99", "bob", 0))
	require.Zero(t, f.WaitMilli("10.0.0.2:99", "bob", 0), "others do not wait")
	for range 100 {
		f.Note("10.0.0.1:1", "bob", 1000)
	}
	require.Equal(t, longestWaitMilli, f.WaitMilli("10.0.0.1:1", "bob", 1000))
	require.Zero(t, f.WaitMilli("10.0.0.1:1", "eve", 1000), "other users behind the same proxy do not wait")
	require.Zero(t, f.WaitMilli("10.0.0.1:1", "bob", 1001+forgottenMilli))

	require.Equal(t, sourceOf("[2001:db8::1]:5"), sourceOf("[2001:db8::2]:6"))
	require.NotEqual(t, sourceOf("[2001:db8::1]:5"), sourceOf("[2001:db8:0:1::1]:5"))
	require.Equal(t, sourceOf("10.0.0.1:5"), sourceOf("[::ffff:10.0.0.1]:6"))
	for i := range knownSources + 10 {
		f.Note("10.1."+strconv.Itoa(i/256)+"."+strconv.Itoa(i%256)+":1", "bob", 1000)
	}
	require.Len(t, f.from, knownSources)
}

// Failures with other names neither push out those of a user, nor are they quick or without a limit.
func TestTryingManyNamesIsSlow(t *testing.T) {
	t.Parallel()
	const addr = "10.0.0.1:1"
	var f Failures
	for range 20 {
		f.Note(addr, "bob", 0)
	}
	for i := range 1000 {
		f.Note(addr, strconv.Itoa(i), 0)
	}
	require.Equal(t, longestWaitMilli, f.WaitMilli(addr, "bob", 0))
	require.Equal(t, longestWaitMilli, f.WaitMilli(addr, "new", 0))
	require.Len(t, f.from[sourceOf(addr)].names, knownNames)

	f.Note(addr, "eve", forgottenMilli)
	f.Note(addr, "eve", forgottenMilli+1)
	require.Equal(t, longestWaitMilli, f.WaitMilli(addr, "eve", forgottenMilli+1), "a count of its own is no new beginning")
	require.Zero(t, f.WaitMilli(addr, "new", 2*forgottenMilli+1))
}
