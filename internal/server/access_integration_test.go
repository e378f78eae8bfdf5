//go:build integration

package server

import (
	"bufio"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// TestDenialsAgainstRedis gives a user random rules, and compares which of its requests are denied.
func TestDenialsAgainstRedis(t *testing.T) {
	conn := commandtest.DialRedis(t)
	in := bufio.NewReader(conn)
	m := newLab(t).session()
	rnd := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	of := func(words ...string) string { return words[rnd.IntN(len(words))] }
	// The texts of Redis 7.0 and 7.2 differ, but both name what is denied.
	denial := func(reply string) string {
		for _, what := range []string{"run the", "key", "channel"} {
			if strings.Contains(reply, "NOPERM") && strings.Contains(reply, what) {
				return what
			}
		}
		return ""
	}
	both := func(line string) {
		t.Helper()
		args := strings.Fields(line)
		theirs, _ := commandtest.AskRedis(t, conn, in, args...).(commandtest.ReplyError)
		require.Equal(t, denial(string(theirs)), denial(m.do(args...)), line)
	}
	for range 300 {
		both("ACL SETUSER bob reset on nopass +multi +exec " + of("+@all", "+@read", "+@write", "+@fast -get", "+set +publish", "+@all -@string") + " " +
			of("~*", "~a", "%R~a %W~b", "%R~* ~b", "(~a +@all) ~b") + " " + of("&*", "&a", "&b*", "resetchannels"))
		both("AUTH bob x")
		for range 5 {
			both(of("GET a", "GET b", "SET a 1", "SET b 1", "SET a 1 GET", "MGET a b", "COPY a b", "COPY b a", "APPEND a x", "EXISTS a b",
				"DEL b", "PUBLISH a x", "PUBLISH bc x", "PING", "ACL LIST", "ACL WHOAMI", "CONFIG GET port", "SORT a BY x* GET y", "LPOP a", "RENAME a b"))
		}
		both("MULTI")
		both(of("GET a", "SET b 1", "PUBLISH a x", "PING"))
		both("EXEC")
		both("AUTH default x")
	}
}
