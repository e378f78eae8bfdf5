//go:build integration

package rdb_test

import (
	"bufio"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/snapshot/rdb"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// samples are commands that make one key k with each encoding that redis-server 7.0 writes.
var samples = map[string][]string{
	"short string":      {"SET k hello"},
	"empty string":      {"SET k ''"},
	"int8":              {"SET k -128"},
	"int16":             {"SET k 32767"},
	"int32":             {"SET k -2147483648"},
	"int64":             {"SET k 9223372036854775807"},
	"compressed string": {"SET k " + strings.Repeat("abcdefghij", 30)},
	"long string":       {"SETRANGE k 70000 x"},
	"packed list":       {"RPUSH k a b '' 0 127 128 -1 -4096 4095 -4097 40000 -8388608 8388607 2147483648 -9223372036854775808 " + strings.Repeat("x", 63)},
	"long packed":       {"RPUSH k " + strings.Repeat("x", 64) + " " + strings.Repeat("y", 4095) + " z"},
	"long values":       {"CONFIG SET list-max-listpack-size 1", "RPUSH k " + strings.Repeat("x", 9000) + " a b " + strings.Repeat("y", 5000)},
	"many values":       {"CONFIG SET list-max-listpack-size 2", "RPUSH k" + numbered("v", 100)},
	"int16 set":         {"SADD k 1 -2 300"},
	"int32 set":         {"SADD k 1 -2 70000"},
	"int64 set":         {"SADD k 1 -2 9223372036854775807"},
	"large set":         {"SADD k" + numbered("member:", 300)},
	"packed sorted set": {"ZADD k 1 a -2.5 b inf c -inf d 3000000000 e 0.1 f"},
	"large sorted set":  {"CONFIG SET zset-max-listpack-entries 1", "ZADD k 1 a -2.5 b inf c -inf d 0.1 f"},
	"packed hash":       {"HSET k f v 1 2 g ''"},
	"large hash":        {"HSET k" + numbered("f", 1200)},
	"stream": {"XADD k 1-1 a 1 b 2", "XADD k 1-2 a 3 b 4", "XADD k 5-0 c 3", "XADD k 5-7 a x b " + strings.Repeat("x", 5000),
		"XADD k 6-0 a 3 b -70000", "XDEL k 1-2"},
	"large stream": strings.Split(strings.TrimSpace(strings.Repeat("XADD k * a 1 b 2\n", 250)), "\n"),
	"empty stream": {"XADD k 1-1 a 1", "XDEL k 1-1"},
	"consumer groups": {"XADD k 1-1 a 1", "XADD k 1-2 a 2", "XADD k 1-3 a 3", "XGROUP CREATE k g 0", "XGROUP CREATE k h $",
		"XREADGROUP GROUP g alice COUNT 1 STREAMS k >", "XREADGROUP GROUP g bob COUNT 2 STREAMS k >",
		"XACK k g 1-2", "XGROUP CREATECONSUMER k g carol"},
}

func numbered(prefix string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, " %s%d", prefix, i)
	}
	return b.String()
}

// ask sends a command whose words are separated by spaces. Two quotes are an empty word.
func ask(t *testing.T, redis func(args ...string) any, command string) any {
	words := strings.Split(command, " ")
	for i := range words {
		if words[i] == "''" {
			words[i] = ""
		}
	}
	return redis(words...)
}

// A value goes from redis-server through this package, and back to redis-server.
func TestValuesOfRedis(t *testing.T) {
	for name, commands := range samples {
		t.Run(name, func(t *testing.T) {
			conn := commandtest.DialRedis(t, "--enable-debug-command", "yes")
			in := bufio.NewReader(conn)
			redis := func(args ...string) any { return commandtest.AskRedis(t, conn, in, args...) }
			for _, c := range commands {
				require.NotContains(t, fmt.Sprint(ask(t, redis, c)), "ERR", c)
			}
			payload := redis("DUMP", "k").(string)
			var e op.Elements
			v, err := rdb.ReadDump([]byte(payload), &e, math.MaxInt64)
			require.NoError(t, err)
			value := v.Bytes
			if v.Type != 0 {
				value = e.Bytes
			}
			ours := rdb.AppendDump(nil, v.Type, value)
			require.Equal(t, "OK", redis("RESTORE", "copy", "0", string(ours)))
			require.Equal(t, redis("DEBUG", "DIGEST-VALUE", "k"), redis("DEBUG", "DIGEST-VALUE", "copy"))
			info := func(key string) []any {
				all := redis("XINFO", "STREAM", key, "FULL", "COUNT", "0").([]any)
				return append(all[:2], all[6:]...) // without the number of nodes
			}
			if redis("TYPE", "k") == any("stream") {
				require.Equal(t, info("k"), info("copy"))
			}
		})
	}
}
