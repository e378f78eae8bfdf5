package all

import (
	"bufio"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/command/admin"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

// everyRow lists all rows, subcommands included.
func everyRow() (all []*command.Command) {
	var walk func(c *command.Command)
	walk = func(c *command.Command) {
		all = append(all, c)
		for i := range c.Sub {
			walk(&c.Sub[i])
		}
	}
	for _, c := range Commands.All() {
		walk(c)
	}
	return all
}

var versionNumber = regexp.MustCompile(`^\d+\.\d+\.\d+$`)

func TestEveryRowIsComplete(t *testing.T) {
	t.Parallel()
	known := map[string]bool{}
	for _, group := range []string{"connection", "generic", "string", "bitmap", "hyperloglog", "hash", "set", "list", "sorted-set", "geo", "stream", "transactions", "scripting", "pubsub", "server", "cluster", "sentinel", "hapax"} {
		known[group] = true
	}
	ids := map[int]string{}
	for _, c := range everyRow() {
		name := c.FullName()
		assert.Equal(t, strings.ToLower(c.Name), c.Name, name)
		require.NotContains(t, c.Name, "|")
		require.Regexp(t, versionNumber, c.Since, name)
		require.NotEmpty(t, c.Complexity, name)
		require.True(t, known[c.DocGroup], "%s: group %q", name, c.DocGroup)
		require.Regexp(t, `^[A-Z].*\.$`, c.Summary, name)
		require.NotZero(t, c.Arity, name)
		require.True(t, c.Run != nil || len(c.Sub) > 0, "%s neither runs nor contains", name)
		assert.Equal(t, c.DeprecatedSince == "", c.ReplacedBy == "", name)
		require.False(t, c.Flags&command.Write != 0 && c.Flags&command.ReadOnly != 0, name)
		if c.Flags&(command.DenyOOM) != 0 {
			require.NotZero(t, c.Flags&command.Write, "%s refuses memory but doesn't write", name)
		}
		require.Empty(t, ids[c.ID()], "%s has the number of another", name)
		ids[c.ID()] = name
		require.Less(t, c.ID(), Commands.Count(), name)
		for category := range strings.FieldsSeq(c.Cats) {
			require.Contains(t, command.CategoryNames, category, name)
		}
	}
	require.Len(t, ids, Commands.Count())
}

func TestEveryContainerHelps(t *testing.T) {
	t.Parallel()
	for _, c := range Commands.All() {
		if len(c.Sub) == 0 {
			continue
		}
		h := newHarness(t)
		help := h.Reply(c.Name, "help")
		lines := help.([]any)
		assert.Equal(t, strings.ToUpper(c.Name)+" <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", lines[0])
		assert.Equal(t, []any{"HELP", "    Prints this help."}, lines[len(lines)-2:])
		for i := range c.Sub {
			name := strings.ToUpper(c.Sub[i].Name)
			require.True(t, slices.ContainsFunc(lines, func(line any) bool {
				return line == name || strings.HasPrefix(line.(string), name+" ")
			}), "%s HELP doesn't mention %s", c.Name, name)
		}
	}
}

// The flags that a key specification may have.
var keyFlags = strings.Fields("RO RW OW RM access update insert delete not_key incomplete variable_flags")

func TestKeySpecs(t *testing.T) {
	t.Parallel()
	for _, c := range everyRow() {
		movable := func(k command.KeySpec) bool { return k.Counted || k.Begin == 0 }
		require.Equal(t, slices.ContainsFunc(c.Keys, movable), c.Flags&command.MovableKeys != 0, c.FullName())
		for i, k := range c.Keys {
			require.Equal(t, k.Begin > 0, k.Step > 0, c.FullName())
			require.Equal(t, movable(k), k.Last == 0, c.FullName())
			if i == 0 {
				require.Less(t, k.Begin, max(c.Arity, -c.Arity), "%s: the arity leaves no room for the first key", c.FullName())
			}
			require.NotEmpty(t, k.Flags, c.FullName())
			for flag := range strings.FieldsSeq(k.Flags) {
				require.Contains(t, keyFlags, flag, c.FullName())
			}
			if c.Flags&command.ReadOnly != 0 && c.Name != "pfcount" { // which stores the count in Redis
				require.True(t, strings.HasPrefix(k.Flags, "RO"), "%s is read-only but not its key", c.FullName())
			}
		}
		require.False(t, c.Group == command.Grouped && c.Lock != command.LockByKeys && c.Inner == 0,
			"%s: what locks everything or by itself is not for a group", c.FullName())
	}
}

// unwrittenSyntax are the commands whose arguments Redis does not document either.
var unwrittenSyntax = map[string]bool{"quit": true, "command": true, "debug": true, "psync": true}

func TestArityIsWhatTheSyntaxSays(t *testing.T) {
	t.Parallel()
	for _, c := range everyRow() {
		if unwrittenSyntax[c.FullName()] || len(c.Sub) > 0 {
			continue
		}
		least, more := argumentsOf(c.ParseSyntax())
		arity := least + 1 + strings.Count(c.FullName(), "|")
		if more {
			arity = -arity
		}
		assert.Equal(t, arity, c.Arity, "%s %s", c.FullName(), c.Syntax)
	}
}

// argumentsOf returns the minimum number of words for args, and whether more may follow.
func argumentsOf(args []command.SyntaxArg) (least int, more bool) {
	for i := range args {
		a := &args[i]
		n, variable := 1, false
		switch a.Kind {
		case "pure-token":
		case "block":
			n, variable = argumentsOf(a.Args)
			n += admin.Count(a.Token != "")
		case "oneof":
			n, variable = argumentsOf(a.Args[:1])
			for j := range a.Args[1:] {
				m, v := argumentsOf(a.Args[j+1 : j+2])
				variable = variable || v || m != n
				n = min(n, m)
			}
			n += admin.Count(a.Token != "")
			if n == 0 {
				n = 1 // one of the choices is still required
			}
		default:
			n += admin.Count(a.Token != "")
		}
		more = more || variable || a.Optional || a.Multiple
		if !a.Optional {
			least += n
		}
	}
	return least, more
}

const allowedInScripts = "Redis 7.2 allows it in scripts"

// Commands that differ from Redis 7.0 on purpose, with the reason.
var differsFromRedis7_0 = map[string]string{
	"set":                     "the comparisons of Redis 8.4, and its key may be read",
	"command|getkeys":         "the arity of Redis 7.2",
	"command|getkeysandflags": "the arity of Redis 7.2",
	"blpop":                   allowedInScripts,
	"brpop":                   allowedInScripts,
	"blmpop":                  allowedInScripts,
	"blmove":                  allowedInScripts,
	"brpoplpush":              allowedInScripts,
	"bzpopmin":                allowedInScripts,
	"bzpopmax":                allowedInScripts,
	"bzmpop":                  allowedInScripts,
	"wait":                    allowedInScripts,
	"zrank":                   "WITHSCORE of Redis 7.2",
	"zrevrank":                "WITHSCORE of Redis 7.2",
}

const (
	writesHash   = "@write @hash @fast"
	readsHash    = "@read @hash @fast"
	writesStream = "@write @stream @fast"
)

const ofIdempotency = "@write @string @fast @idempotency"

// The ACL categories of the commands that Redis 7.0 does not have.
var categoriesOfOthers = map[string]string{
	"client|setinfo": "@slow @connection", "client|no-touch": "@slow @connection", "waitaof": "@slow @connection",
	"msetex": "@write @string @slow", "delex": "@write @string @fast", "delifeq": "@write @string @slow",
	"digest": "@read @string @fast", "increx": "@write @string @fast",
	"hexpire": writesHash, "hpexpire": writesHash, "hexpireat": writesHash, "hpexpireat": writesHash, "hpersist": writesHash,
	"hsetex": writesHash, "hgetex": writesHash, "hgetdel": writesHash,
	"httl": readsHash, "hpttl": readsHash, "hexpiretime": readsHash, "hpexpiretime": readsHash,
	"xcfgset": writesStream, "xidmprecord": writesStream, "xdelex": writesStream, "xackdel": writesStream, "xnack": writesStream,
	"cluster|myshardid": "@slow", "sentinel|failover": "@slow @admin @dangerous",
	"cluster|groups": "@slow", "cluster|moveslots": "@slow @admin @dangerous",
	"cluster|forgetgroup": "@slow @admin @dangerous", "cluster|takeslots": "@slow @admin @dangerous",
	"purge": "@write @admin @slow @dangerous",
	"idem":  ofIdempotency, "once": ofIdempotency, "limit": ofIdempotency, "dedup": ofIdempotency,
}

// TestRowsAgainstRedis compares COMMAND INFO for each command that both servers have.
func TestRowsAgainstRedis(t *testing.T) {
	t.Parallel()
	conn := commandtest.DialRedis(t)
	theirs := map[string][]any{}
	var collect func(rows []any)
	collect = func(rows []any) {
		for _, row := range rows {
			fields := row.([]any)
			theirs[fields[0].(string)] = fields
			collect(commandtest.List(fields[9]))
		}
	}
	collect(commandtest.AskRedis(t, conn, bufio.NewReader(conn), "COMMAND").([]any))

	h := newHarness(t)
	shared := 0
	for _, c := range everyRow() {
		name := c.FullName()
		want := theirs[name]
		if want == nil {
			ours := categoriesOfOthers[name]
			if ours == "" && strings.HasPrefix(name, "sentinel") {
				ours = "@slow" // only a Sentinel has these commands
			}
			assert.ElementsMatch(t, strings.Fields(ours), c.Categories(), "%s: ACL categories", name)
			continue
		}
		shared++
		got := h.Reply("COMMAND", "INFO", name).([]any)[0].([]any)
		assert.ElementsMatch(t, commandtest.List(want[6]), commandtest.List(got[6]), "%s: ACL categories", name)
		if differsFromRedis7_0[name] != "" {
			continue
		}
		assert.Equal(t, want[0], got[0])
		assert.Equal(t, want[1], got[1], "%s: arity", name)
		assert.ElementsMatch(t, commandtest.List(want[2]), commandtest.List(got[2]), "%s: flags", name)
		assert.Equal(t, want[3:6], got[3:6], "%s: first, last, step", name)
		assert.ElementsMatch(t, commandtest.List(want[7]), commandtest.List(got[7]), "%s: tips", name)
		assert.Equal(t, withoutNotes(want[8]), got[8], "%s: key specifications", name)
	}
	require.Greater(t, shared, 80)
}

// withoutNotes drops the remarks for people from key specifications.
func withoutNotes(specs any) any {
	var out []any
	for _, spec := range commandtest.List(specs) {
		fields := spec.([]any)
		if fields[0] == "notes" {
			fields = fields[2:]
		}
		out = append(out, fields)
	}
	if out == nil {
		return []any{}
	}
	return out
}

// TestDocsAgainstRedis compares deprecations, groups and the literal words of
// every shared command's arguments.
func TestDocsAgainstRedis(t *testing.T) {
	t.Parallel()
	// What Redis added since 7.0, or 7.2 groups otherwise.
	newer := map[string][]string{"set": {"IFEQ", "IFNE", "IFDEQ", "IFDNE"}, "client|kill": {"MAXAGE", "NO", "YES"}, "bgsave": {"CANCEL"}, "hscan": {"NOVALUES"},
		"zrank": {"WITHSCORE"}, "zrevrank": {"WITHSCORE"}, "zscan": {"NOSCORES"},
		"xadd": {"IDMP", "IDMPAUTO", "KEEPREF", "DELREF", "ACKED"}, "xtrim": {"KEEPREF", "DELREF", "ACKED"}, "xreadgroup": {"CLAIM"},
		"zunion": {"COUNT"}, "zinter": {"COUNT"}, "zunionstore": {"COUNT"}, "zinterstore": {"COUNT"},
		"bitop": {"AND", "OR", "XOR", "NOT", "DIFF", "DIFF1", "ANDOR", "ONE"}}
	deprecatedIn7_2 := map[string]bool{"quit": true, "setnx": true, "setex": true, "psetex": true}
	conn := commandtest.DialRedis(t)
	in := bufio.NewReader(conn)
	h := newHarness(t)
	for _, c := range everyRow() {
		name := c.FullName()
		want := commandtest.AskRedis(t, conn, in, "COMMAND", "DOCS", name).([]any)
		if len(want) == 0 {
			continue
		}
		got := h.Reply("COMMAND", "DOCS", name)
		theirs, ours := want[1], commandtest.At(got, name)
		require.NotNil(t, ours, name)
		assert.Equal(t, commandtest.At(theirs, "since"), commandtest.At(ours, "since"), name)
		assert.Equal(t, commandtest.At(theirs, "group"), commandtest.At(ours, "group"), name)
		if !deprecatedIn7_2[name] {
			assert.Equal(t, commandtest.At(theirs, "deprecated_since"), commandtest.At(ours, "deprecated_since"), name)
			assert.Equal(t, commandtest.At(theirs, "doc_flags"), commandtest.At(ours, "doc_flags"), name)
		}
		words, keys := wordsOf(commandtest.At(theirs, "arguments"))
		ourWords, ourKeys := wordsOf(commandtest.At(ours, "arguments"))
		ourWords = slices.DeleteFunc(ourWords, func(w string) bool { return slices.Contains(newer[name], w) })
		assert.ElementsMatch(t, words, ourWords, name)
		assert.Equal(t, keys, ourKeys, name)
	}
}

// wordsOf lists the literal words of nested arguments, sorted, and counts the
// arguments that are keys.
func wordsOf(args any) (words []string, keys int) {
	if args == nil {
		return nil, 0
	}
	for _, a := range commandtest.List(args) {
		if token, ok := commandtest.At(a, "token").(string); ok {
			words = append(words, token)
		}
		if commandtest.At(a, "type") == "key" {
			keys++
		}
		inner, innerKeys := wordsOf(commandtest.At(a, "arguments"))
		words, keys = append(words, inner...), keys+innerKeys
	}
	slices.Sort(words)
	return words, keys
}
