package server

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/session"
)

var stopsSweeps = tuned(func(t *session.Tunables) { t.Protection = command.ProtectFromSweeps })

func TestOnlyAScriptOfTheInboxDeletesItsKeys(t *testing.T) {
	p := newLab(t, stopsSweeps).session()
	const route, script = "hapax-inbox:{r}", "return redis.call('DEL', ARGV[1])"
	p.do("HSET", route, "f", "v")
	p.do("DEDUP", route+"1a0", "CLAIM", "60000")
	p.do("DEDUP", "payment", "CLAIM", "60000")
	for _, c := range [][2]string{
		{route, route}, {route, "payment"}, {"pay", "payment"}, {"hapax-inbox:", route + "1a0"}, {"hapax-inbox:{s}", route + "1a0"},
	} {
		require.Contains(t, p.do("EVAL", script, "1", c[0], c[1]), "PROTECTED", c)
	}
	p.do("EVAL", "return 1", "1", route)
	require.Contains(t, p.do("DEL", route+"1a0"), "PROTECTED", "after the script")
	require.Contains(t, p.do("EVAL", script, "1", route, route+"1a0"), ":1")
}

func TestASweepKnowsRecordsOnDisk(t *testing.T) {
	for _, suffix := range []string{"", ":" + strings.Repeat("3f", 32)} { // the entry of a key with an id is packed
		l := serve(t, variants()[0], onDisk, stopsSweeps)
		p := l.dial()
		l.acceptOnDisk(l.session(), "d"+suffix)
		l.completeOnDisk(p, "i"+suffix)
		require.Contains(t, p.do("FLUSHDB"), "PROTECTED")
		require.Contains(t, p.do("DEL", "d"+suffix), "PROTECTED")
		require.Contains(t, p.do("GETEX", "d"+suffix, "PX", "5"), "PROTECTED")
		require.Equal(t, p.do("GET", "d"+suffix), p.do("GETEX", "d"+suffix, "EX", "9900000"))
		require.Contains(t, p.do("DEL", "i"+suffix), ":1")
		require.Contains(t, p.do("DELEX", "d"+suffix), ":1")
	}
}

const pointerKey = "httpidem:sent:684f82acbe8ad75e30a19430"

var pointerValue = "\x01" + strings.Repeat("i", 36)

func TestASweepEndsNoRecordAndNoPointer(t *testing.T) {
	p := newLab(t, stopsSweeps).session()
	longKey := strings.Repeat("p", 200) + pointerKey
	p.do("DEDUP", "d", "CLAIM", "60000")
	for _, key := range []string{pointerKey, longKey} {
		p.do("SET", key, pointerValue, "PX", "60000", "GET", "NX")
	}
	for _, key := range []string{"d", pointerKey, longKey} {
		for _, sweep := range [][]string{
			{"DEL", key}, {"UNLINK", "cached", key}, {"EXPIRE", key, "0"}, {"PEXPIRE", key, "5"}, {"EXPIREAT", key, "1", "LT"},
			{"GETEX", key, "PX", "5"}, {"GETEX", key, "EXAT", "1"},
		} {
			require.Contains(t, p.do(sweep...), "PROTECTED", sweep)
		}
		require.Contains(t, p.do("EXPIRE", key, "1", "NX"), ":0", "a sweep for keys without a deadline goes on")
		require.Contains(t, p.do("EXPIRE", key, "9000000"), ":1")
		require.Equal(t, p.do("GET", key), p.do("GETEX", key, "EX", "9900000"))
	}
	require.Contains(t, p.do("SET", pointerKey, pointerValue, "PX", "5000", "IFEQ", pointerValue), "OK")
	require.Contains(t, p.do("DELEX", pointerKey), ":1")

	p.do("SET", pointerKey, strings.Repeat("m", 37), "PX", "60000")
	require.Contains(t, p.do("DEL", pointerKey), ":1", "a key of the application that only has such a name")

	p.do("IDEM", "i", "BEGIN", "f", "o", "60000")
	p.do("ONCE", "o", "60000")
	for _, key := range []string{"i", "o"} {
		p.do("SET", "cached", "v")
		require.Contains(t, p.do("UNLINK", "cached", key), "name only its key")
		require.Contains(t, p.do("DEL", key), ":1")
		require.Contains(t, p.do("DEL", "cached", key), ":1")
	}
}

func TestARefusedSweepIsLoggedOnceAMinute(t *testing.T) {
	l := newLab(t, stopsSweeps)
	p := l.session()
	p.do("ONCE", "k", "600000")
	for _, step := range []struct {
		afterMilli int64
		lines      int
	}{{0, 1}, {59_000, 1}, {1000, 2}, {0, 2}} {
		l.clock.AdvanceMilli(step.afterMilli)
		require.Contains(t, p.do("FLUSHDB"), "PROTECTED")
		require.Equal(t, step.lines, strings.Count(l.logs.String(), `FLUSHDB by the user "default"`))
	}
}
