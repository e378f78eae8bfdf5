//go:build integration

package all

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

// TestAccessAgainstRedis gives random rules to a user, and compares what both servers say about
// random requests.
func TestAccessAgainstRedis(t *testing.T) {
	t.Parallel()
	b := commandtest.NewBoth(t, Commands, 3)
	// The categories that have the same commands in both, or that no request below is in.
	categories := []string{"keyspace", "read", "write", "set", "list", "string", "pubsub", "admin", "fast", "slow", "dangerous", "connection", "transaction", "nosuch"}
	rule := func() string {
		switch b.Rnd.IntN(12) {
		case 0, 1:
			return b.Of("+", "-") + "@" + b.Of(categories...)
		case 2, 3:
			return b.Of("+", "-") + b.Of("get", "SET", "mset", "copy", "config", "config|get", "client|list", "client", "publish", "subscribe", "nosuch", "config|nosuch")
		case 4:
			return "+" + b.Of("get|a", "config|", "client|list|x", "nosuch|a", "echo|a", "ECHO|b")
		case 5, 6:
			return b.Of("~", "%R~", "%W~", "%rw~", "%~", "%x~") + b.Of("a", "a*", "b", "*", "[ab]", "")
		case 7:
			return "&" + b.Of("a", "a*", "b", "*")
		case 8:
			return b.Of("allkeys", "resetkeys", "allchannels", "resetchannels", "allcommands", "nocommands", "+@all", "-@all", "reset", "clearselectors")
		case 9:
			return b.Of("on", "off", "nopass", "resetpass", "sanitize-payload", "nonsense", "")
		case 10:
			return b.Of(">", "<") + b.Of("x", "y")
		}
		return "(" + b.Of("~a", "%R~b", "~*", "&a") + " " + b.Of("+get", "+@write", "-@all +copy", "+@pubsub", "allcommands", "on") + ")"
	}
	requests := strings.Split("GET a|GET b|SET a x|SET b x GET|MSET a 1 b 2|MGET a b ab|COPY a b|COPY b a|DEL a|EXISTS a|TYPE b|STRLEN ab|GETDEL b|"+
		"BITFIELD a GET u8 0|BITFIELD a SET u8 0 1|BITFIELD_RO b GET u8 0|PFCOUNT a b|SORT a BY x STORE b|LMPOP 2 a b LEFT|ECHO a|ECHO b|PING|"+
		"CONFIG GET port|CONFIG SET port 1|CLIENT LIST|CLIENT ID|PUBLISH a x|PUBLISH b a|SPUBLISH ab x|SUBSCRIBE a b|PSUBSCRIBE a*|PSUBSCRIBE ab*|"+
		"UNSUBSCRIBE b|SSUBSCRIBE a|SUNSUBSCRIBE b|MULTI|EXEC|AUTH x|HELLO 3|QUIT|GET|NOSUCH|OBJECT FREQ a|ACL WHOAMI|ACL SETUSER x|INFO", "|")
	createBoth := func() {
		b.Do("ACL", "SETUSER", "bob")
		b.Do("ACL", "SETUSER", "eve")
	}
	createBoth()
	for range 400 {
		name := b.Of("bob", "eve")
		args := []string{"ACL", "SETUSER", name}
		for range b.Rnd.IntN(4) {
			args = append(args, rule())
		}
		b.Do(args...)
		for range 5 {
			request := strings.Split(b.Of(requests...), " ")
			got := b.Here.Reply(append([]string{"ACL", "DRYRUN", name}, request...)...)
			want := b.Redis(append([]string{"ACL", "DRYRUN", name}, request...)...)
			if text, denied := want.(string); denied { // Redis 7.2 names the user
				want = strings.Replace(text, "This user", "User "+name, 1)
			}
			require.Equal(t, want, got, "%q: %s", request, b.Here.Ctx.Users.Get(name))
		}
		for _, field := range []string{"keys", "channels", "passwords"} {
			get := []string{"ACL", "GETUSER", name}
			require.Equal(t, commandtest.At(b.Redis(get...), field), commandtest.At(b.Here.Reply(get...), field))
		}
		if b.Rnd.IntN(20) == 0 {
			b.Do("ACL", "DELUSER", name, b.Of("default", "nobody", "bob"))
			createBoth()
		}
	}
	for _, args := range []string{"CAT x y", "CAT nosuch", "GENPASS x", "GENPASS 0", "GENPASS 5000", "GENPASS 1 2", "LOG x", "LOG 1 2", "LOG RESET",
		"LOG", "WHOAMI", "WHOAMI x", "GETUSER nobody", "LOAD", "SAVE", "HELP", "DRYRUN nobody get a", "DRYRUN bob nosuch", "DRYRUN bob config nosuch", "FOO", "USERS"} {
		b.Do(append([]string{"ACL"}, strings.Split(args, " ")...)...)
	}
}
