package subcommand

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/subject"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

const hour = "3600000"

// claim returns the token of a new claim.
func (c client) claim(key string, options ...string) string {
	c.t.Helper()
	words := strings.Fields(strings.ReplaceAll(c.do(append([]string{"DEDUP", key, "CLAIM", hour}, options...)...), `"`, ""))
	require.Equal(c.t, "claimed", words[0], key)
	return words[1]
}

func (c client) hold(key, fingerprint string) string {
	c.t.Helper()
	return c.claim(key, "HOLD", "FINGERPRINT", fingerprint, "LABEL", "personal")
}

func (c client) settle(key, action, token string, options ...string) {
	c.t.Helper()
	require.Equal(c.t, "1", c.do(append([]string{"DEDUP", key, action, token}, options...)...), key)
}

func (c client) pay(key, fingerprint, result string) {
	c.t.Helper()
	c.settle(key, "ACCEPT", c.hold(key, fingerprint), "RESULT", result)
}

// retry returns the answer to a claim of the request "f", without numbers and tokens.
func (c client) retry(key string) string {
	reply := strings.ReplaceAll(c.do("DEDUP", key, "CLAIM", hour, "FINGERPRINT", "f"), `"`, "")
	if strings.HasPrefix(reply, "duplicate") {
		return reply
	}
	return strings.Fields(reply)[0]
}

// mistake writes a key at a time of its own, which restoreKeeping looks for.
func (c client) mistake() {
	c.nextMilli()
	c.do("SET", "the mistake", "x")
}

func restoreKeeping(t *testing.T, dest string) (dir, out string) {
	t.Helper()
	dir = t.TempDir()
	until := strings.Fields(succeeds(t, "dump", dest, "--key", "the mistake", "--op", "put"))[1]
	out = succeeds(t, "restore", dest, "--dir", dir, "--until", until, "--keep-operations", "--resume")
	succeeds(t, "check", dir)
	return dir, out
}

// Each story is that of one key: before the mistake, after it, and after a flush that follows it.
func TestKeepOperationsOfDedup(t *testing.T) {
	t.Parallel()
	type step = func(c client, key string)
	tokens := map[string]string{}
	hold := func(c client, key string) { tokens[key] = c.hold(key, "f") }
	lease := func(c client, key string) { tokens[key] = c.claim(key, "FINGERPRINT", "f") }
	release := func(c client, key string) { c.settle(key, "ABANDON", tokens[key]) }
	finish := func(c client, key string) { c.settle(key, "ACCEPT", tokens[key], "RESULT", "finished") }
	erase := func(c client, key string) { require.Equal(t, "1", c.do("DEDUP", key, "ERASE")) }
	remove := func(c client, key string) { c.force("DEL", key) }
	shorten := func(c client, key string) { c.do("PEXPIRE", key, "1") }
	renew := func(c client, key string) { c.settle(key, "RENEW", tokens[key], hour) }
	pay := func(fingerprint, result string) step {
		return func(c client, key string) { c.pay(key, fingerprint, result) }
	}
	mark := func(c client, key string) {
		c.settle(key, "ACCEPT", c.claim(key, "FINGERPRINT", "f", "LABEL", subject.UpgradeMarkPrefix+"x"), "RESULT", subject.MovedResult)
	}
	first, second := pay("f", "first"), pay("f", "second")
	stories := map[string]struct {
		before, after, flushed []step
		want                   string
	}{
		"paid later":             {nil, []step{first}, nil, "duplicate first"},
		"paid after the flush":   {nil, nil, []step{first}, "duplicate first"},
		"paid twice":             {[]step{first}, nil, []step{second}, "duplicate first"},
		"paid twice later":       {nil, []step{first}, []step{second}, "duplicate first"},
		"paid, then released":    {[]step{first}, nil, []step{hold, release}, "duplicate first"},
		"paid, then reused":      {[]step{first}, nil, []step{pay("other", "second")}, "duplicate first"},
		"deleted":                {[]step{first}, []step{remove}, nil, "duplicate first"},
		"expired by hand":        {nil, []step{first, shorten}, nil, "duplicate first"},
		"erased":                 {[]step{first}, []step{erase}, nil, "duplicate"},
		"erased later":           {nil, []step{first, erase}, nil, "duplicate"},
		"second result erased":   {[]step{first}, nil, []step{second, erase}, "duplicate"},
		"finished":               {[]step{hold}, []step{renew, finish}, nil, "duplicate finished"},
		"stored again":           {[]step{hold}, nil, []step{second}, "duplicate second"},
		"held and released":      {[]step{hold}, []step{renew, release, erase}, nil, "inflight"},
		"held, another releases": {[]step{hold}, nil, []step{hold, release}, "inflight"},
		"held, another is open":  {[]step{hold}, nil, []step{hold}, "inflight"},
		"held, then reused":      {[]step{hold}, nil, []step{pay("other", "second")}, "inflight"},
		"held, then marked":      {[]step{hold}, nil, []step{mark}, "inflight"},
		"held later":             {nil, []step{hold}, []step{hold, release}, "inflight"},
		"released later":         {nil, []step{hold, release}, nil, "claimed"},
		"released, then paid":    {[]step{hold, release}, []step{first}, nil, "duplicate first"},
		"leased, then held":      {[]step{lease}, nil, []step{hold}, "inflight"},
		"marked":                 {nil, nil, []step{mark}, "duplicate " + subject.MovedResult},
		subject.InboxKeyPrefix:   {nil, []step{first}, nil, "claimed"},
	}
	dest := followed(t, func(c client) {
		for phase, between := range []func(){c.mistake, func() { c.force("FLUSHALL") }, func() {}} {
			for key, story := range stories {
				for _, step := range [][]step{story.before, story.after, story.flushed}[phase] {
					step(c, key)
				}
			}
			between()
		}
	})
	dir, out := restoreKeeping(t, dest)
	c := onDisk(t, dir).dial()
	for key, story := range stories {
		require.Equal(t, story.want, c.retry(key), key)
	}
	require.Equal(t, "0", c.do("EXISTS", "the mistake"))
	require.Contains(t, c.do("DEDUP", "held, another is open", "INFO", "WITHTOKENS"), "hold")
	require.NotContains(t, c.do("DEDUP", "held, another is open", "INFO", "WITHTOKENS"), tokens["held, another is open"])
	require.Contains(t, c.do("DEDUP", "leased, then held", "INFO", "WITHTOKENS"), tokens["leased, then held"])
	require.NotContains(t, c.do("DEDUP", "erased", "INFO"), "personal")
	for _, want := range []string{
		"kept the later operations: 8 completed, and 2 in progress or unknown\n",
		"keep their first result: 3\n", "  \"paid twice\"\n", "  \"paid twice later\"\n",
		"not kept, and can run again: 3\n",
		`"paid, then reused": its key has the record of another request`,
		`"held, then reused": its key has the record of another request`,
		`"held, another is open": it began twice, and only the first attempt is kept`,
	} {
		require.Contains(t, out, want)
	}
	require.NotContains(t, out, "hole")
}

// Each story is that of one key: before the mistake, after it, and after a flush that follows it.
func TestKeepOperationsNamesWhatMayHaveRunTwice(t *testing.T) {
	t.Parallel()
	type step = func(c client, key string)
	tokens := map[string]string{}
	hold := func(c client, key string) { tokens[key] = c.hold(key, "f") }
	lease := func(c client, key string) { tokens[key] = c.claim(key, "FINGERPRINT", "f") }
	plain := func(c client, key string) { tokens[key] = c.claim(key) } // its release deletes the key
	lapse := func(c client, key string) {
		c.settle(key, "RENEW", tokens[key], "1")
		c.nextMilli()
	}
	release := func(c client, key string) { c.settle(key, "ABANDON", tokens[key]) }
	finish := func(c client, key string) { c.settle(key, "ACCEPT", tokens[key], "RESULT", "finished") }
	pay := func(c client, key string) { c.pay(key, "f", "paid") }
	reuse := func(c client, key string) { c.hold(key, "another request") }
	remove := func(c client, key string) { c.force("DEL", key) }
	begin := func(c client, key string) {
		tokens[key] += "x"
		require.Equal(t, "acquired", c.do("IDEM", key, "BEGIN", "f", tokens[key], hour))
	}
	complete := func(c client, key string) {
		require.Equal(t, "1", c.do("IDEM", key, "COMPLETE", "f", tokens[key], "paid"))
	}
	mark := func(c client, key string) {
		c.settle(key, "ACCEPT", c.claim(key, "FINGERPRINT", "f"), "RESULT", subject.MovedResult)
	}
	const stuck, completed, running, released = "was stuck", "was completed", "was still in progress", "was released while its outcome was unknown"
	stories := map[string]struct {
		before, after, flushed []step
		want                   string // about the first attempt, or "" if the key is not listed
	}{
		"stuck, paid":                 {[]step{hold, lapse}, nil, []step{pay}, stuck},
		"stuck later, paid":           {nil, []step{hold, lapse}, []step{pay}, stuck},
		"stuck, deleted, paid":        {[]step{hold, lapse}, []step{remove, pay}, nil, stuck},
		"stuck, refused, paid":        {[]step{hold, lapse}, nil, []step{hold, release, pay}, stuck},
		"stuck, resolved, paid":       {[]step{hold, lapse}, []step{release, pay}, nil, released},
		"stuck twice":                 {[]step{hold, lapse}, nil, []step{hold, lapse}, stuck},
		"running, paid":               {[]step{hold}, nil, []step{pay}, running},
		"paid, stuck":                 {[]step{pay}, nil, []step{hold, lapse}, completed},
		"paid later, stuck":           {nil, []step{pay}, []step{hold, lapse}, completed},
		"paid, lapsed, refused":       {[]step{pay}, nil, []step{lease, lapse, lease, release}, completed},
		"refused, stuck, paid":        {[]step{hold}, []step{release, hold, lapse}, []step{pay}, stuck},
		"leased, paid":                {[]step{lease}, nil, []step{lease, finish}, running},
		"strict: stuck, paid":         {[]step{begin}, nil, []step{begin, complete}, stuck},
		"strict: stuck twice":         {[]step{begin}, nil, []step{begin}, stuck},
		"strict: deleted, paid":       {[]step{begin}, []step{remove, begin, complete}, nil, released},
		"strict: paid, stuck":         {[]step{begin, complete}, nil, []step{begin}, completed},
		"only stuck":                  {[]step{hold, lapse}, nil, nil, ""},
		"finished late":               {[]step{hold, lapse}, []step{finish}, nil, ""},
		"stuck, refused":              {[]step{hold, lapse}, nil, []step{hold, release}, ""},
		"paid, refused":               {[]step{pay}, nil, []step{hold, release}, ""},
		"paid, plain refusal":         {[]step{pay}, nil, []step{plain, release}, ""},
		"paid, marked":                {[]step{pay}, nil, []step{mark}, ""},
		"refused, paid":               {[]step{hold}, []step{release, pay}, nil, ""},
		"stuck later, resolved, paid": {nil, []step{hold, lapse, release, pay}, nil, ""},
		"taken over":                  {[]step{lease, lapse}, []step{lease, lapse, lease, finish}, nil, ""},
		"taken over after the flush":  {[]step{lease, lapse}, nil, []step{lease, finish}, ""},
		"lease refused, paid":         {[]step{lease}, []step{release, lease, finish}, nil, ""},
		"plain refusal, paid":         {[]step{plain}, []step{release, plain, finish}, nil, ""},
		"strict: refused, paid":       {nil, []step{begin, remove, begin, complete}, nil, ""},
		"strict: paid, refused":       {[]step{begin, complete}, nil, []step{begin, remove}, ""},
		"in the list of second runs":  {[]step{pay}, nil, []step{lease, lapse, pay}, ""},
		"paid, reused":                {[]step{pay}, nil, []step{reuse}, ""},
	}
	dest := followed(t, func(c client) {
		for phase, between := range []func(){c.mistake, func() { c.force("FLUSHALL") }, func() {}} {
			for key, story := range stories {
				for _, step := range [][]step{story.before, story.after, story.flushed}[phase] {
					step(c, key)
				}
			}
			between()
		}
	})
	_, out := restoreKeeping(t, dest)
	want, got := map[string]string{}, map[string]string{}
	for key, story := range stories {
		if story.want != "" {
			want[key] = story.want
		}
	}
	for _, line := range regexp.MustCompile(`(?m)^  "(.*)": it (.*), and then began again$`).FindAllStringSubmatch(out, -1) {
		got[line[1]] = line[2]
	}
	require.Equal(t, want, got)
	require.Contains(t, out, fmt.Sprintf("WARNING: operations that may have run twice: %d\n", len(want)))
	require.Contains(t, out, "keep their first result: 1\n  \"in the list of second runs\"\n")
}

func TestKeepOperationsOfOtherCommands(t *testing.T) {
	t.Parallel()
	complete := func(c client, key, owner string) {
		c.do("IDEM", key, "BEGIN", "f", owner, hour)
		require.Equal(t, "1", c.do("IDEM", key, "COMPLETE", "f", owner, owner))
	}
	deadlines := map[string]string{}
	dest := followed(t, func(c client) {
		complete(c, "early", "first")
		c.do("IDEM", "open", "BEGIN", "f", "first", hour)
		c.do("SET", "balance", "10")
		c.mistake()
		c.force("FLUSHALL")
		complete(c, "early", "second")
		c.do("IDEM", "released", "BEGIN", "f", "first", hour)
		c.force("DEL", "released")
		complete(c, "released", "second")
		c.do("IDEM", "pending", "BEGIN", "f", "first", hour)
		c.do("IDEM", "run", "RUN", hour, "INCR", "balance")
		c.do("ONCE", "mail", hour)
		c.settle("long", "ACCEPT", c.claim("long"), "RETAIN", "7776000000")
		for _, key := range []string{"released", "mail", "long"} {
			deadlines[key] = c.do("PEXPIRETIME", key)
		}
		c.do("SELECT", "9")
		complete(c, "elsewhere", "first")
	})
	dir, out := restoreKeeping(t, dest)
	require.Contains(t, out, "later calls of IDEM RUN: 1.")
	c := onDisk(t, dir).dial()
	begin := func(key string) string {
		return strings.ReplaceAll(c.do("IDEM", key, "BEGIN", "f", "retry", hour), `"`, "")
	}
	for key, want := range map[string]string{"early": "completed first", "released": "completed second", "open": "pending", "pending": "pending"} {
		require.Equal(t, want, begin(key), key)
	}
	for key, want := range deadlines {
		require.Equal(t, want, c.do("PEXPIRETIME", key), key)
	}
	require.Equal(t, "0", c.do("ONCE", "mail", hour))
	require.Equal(t, "11", c.do("IDEM", "run", "RUN", hour, "INCR", "balance"), "the restore has undone the first INCR")
	c.do("SELECT", "9")
	require.Equal(t, "completed first", begin("elsewhere"))
}

// nextSecond waits for the server's next second, because restore prints its times without milliseconds.
func (c client) nextSecond() {
	now := func() string { return strings.Fields(c.do("TIME"))[0] }
	for before := now(); now() == before; {
		time.Sleep(10 * time.Millisecond)
	}
	c.nextMilli()
}

var repairTimes = regexp.MustCompile(`\ncheck your ledger since: (\S+)\nresend webhooks since: +(\S+)\nthe store has the operations up to (\S+),.*\n(?:the store starts in quarantine.*\n)?$`)

func TestRestoreNamesTheTimesForTheLedgerAndForWebhooks(t *testing.T) {
	t.Parallel()
	dir, dest := t.TempDir(), t.TempDir()
	r := onDisk(t, dir)
	follower := begin(t, "", "backup", dir, dest, "--follow")
	t.Cleanup(func() { follower.stop() })
	follower.await("generation 1")
	c := r.dial()
	c.mistake()
	c.nextSecond()
	c.pay("late", "f", "first")
	follower.clock.AdvanceMilli(time.Now().UnixMilli() - follower.clock.WallMilli() + 1) // the tail ends no later than its time
	r.Stop()
	require.Zero(t, follower.stop())
	_, out := restoreKeeping(t, dest)
	times := repairTimes.FindStringSubmatch(out)
	require.NotNil(t, times, out)
	require.Greater(t, times[1], times[2], "the later payment is kept, but a later webhook would be lost")
}

func TestTheLedgerIsCheckedFromTheFirstHole(t *testing.T) {
	t.Parallel()
	dir, dest := t.TempDir(), t.TempDir()
	c := onDisk(t, dir).dial()
	c.pay("early", "f", "first")
	succeeds(t, "backup", dir, dest)
	c.nextSecond()
	c.pay("in the hole", "f", "first")
	c.mistake()
	succeeds(t, "backup", dir, dest)
	until := strings.Fields(succeeds(t, "dump", dir, "--from", "log", "--key", "the mistake"))[1]
	out := succeeds(t, "restore", dest, "--dir", t.TempDir(), "--until", until, "--keep-operations")
	times := repairTimes.FindStringSubmatch(out)
	require.NotNil(t, times, out)
	require.Less(t, times[1], times[3], out)
}

func TestKeepOperationsNamesAnEarlierFlush(t *testing.T) {
	t.Parallel()
	dest := followed(t, func(c client) {
		c.pay("early", "f", "first")
		c.nextMilli()
		c.force("FLUSHALL")
		c.mistake()
		c.pay("late", "f", "first")
	})
	_, out := restoreKeeping(t, dest)
	require.Regexp(t, `WARNING: this restore has repeated the FLUSHALL .*\n.* with --until `, out)
	require.NotRegexp(t, timeThatHidesAFlush, out)
	require.Contains(t, succeeds(t, "restore", dest, "--dir", t.TempDir(), "--until", untilInAdvice.FindStringSubmatch(out)[1]), "with --keep-operations too")

	code, _, stderr := run(t, "restore", dest, "--dir", t.TempDir(), "--keep-operations")
	require.Equal(t, exitUsage, code)
	require.Contains(t, stderr, "--keep-operations needs --until")
}

func TestRestoreWarnsOfAHole(t *testing.T) {
	t.Parallel()
	dir, dest := t.TempDir(), t.TempDir()
	c := onDisk(t, dir).dial()
	c.pay("early", "f", "first")
	succeeds(t, "backup", dir, dest)
	restoreAfter := func(d time.Duration) string {
		var report backup.CheckReport
		require.NoError(t, json.Unmarshal([]byte(succeeds(t, "check", dest, "--json")), &report))
		until := time.UnixMilli(report.Generations[0].TimeMilli).Add(d)
		return succeeds(t, "restore", dest, "--dir", t.TempDir(), "--until", until.Format(time.RFC3339Nano))
	}
	require.Contains(t, restoreAfter(4*time.Second), "note: generation 1 and its tail end before")
	require.Regexp(t, `WARNING: this store ends at 20\S+, and not at 20\S+, because the backups end there`, restoreAfter(time.Minute))

	c.nextMilli()
	c.pay("in the hole", "f", "first")
	c.mistake()
	succeeds(t, "backup", dir, dest)
	until := strings.Fields(succeeds(t, "dump", dir, "--from", "log", "--key", "the mistake"))[1]
	for _, flags := range [][]string{nil, {"--keep-operations"}} {
		out := succeeds(t, append([]string{"restore", dest, "--dir", t.TempDir(), "--until", until}, flags...)...)
		require.Regexp(t, `WARNING: this store ends at 20\S+, and not at `+until+`, because the tail has a hole`, out)
	}
}
