package clients

import (
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/oliver006/redis_exporter/exporter"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// redis_exporter finds everything that it asks for.
func TestRedisExporter(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, t.TempDir(), "--latency-monitor-threshold", "1", "--slowlog-log-slower-than", "0")
	c := harness.Dial(t, s)
	c.Want("+OK", "SET text 12345")
	c.Want("3", "RPUSH list a b c")
	e, err := exporter.NewRedisExporter("redis://"+s.Addr, exporter.Options{
		Namespace: "redis", ConfigCommandName: "CONFIG", Registry: prometheus.NewRegistry(),
		CheckSingleKeys: "text,list", CountKeys: "*", CheckKeysBatchSize: 100,
		InclConfigMetrics: true, InclModulesMetrics: true, InclSystemMetrics: true, ExportClientList: true, SetClientName: true, PingOnConnect: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	page := httptest.NewRecorder()
	e.ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	for _, line := range []string{
		"redis_up 1", `redis_exporter_last_scrape_error\{err=""\} 0`, `redis_db_keys\{db="db0"\} 2`, `redis_commands_total\{cmd="set"\} 1`,
		`redis_key_size\{db="db0",key="list"\} 3`, `redis_keys_count\{db="db0",key="\*"\} 2`, `redis_config_key_value\{key="maxmemory-policy",value="noeviction"\} 1`,
		`redis_commands_latencies_usec_count\{cmd="set"\} 1`, `redis_slowlog_length [1-9].*`, `redis_connected_client_info\{.*`,
		`redis_memory_used_bytes [1-9].*`, `redis_memory_max_bytes 0`, `redis_aof_last_write_status 1`,
	} {
		if !regexp.MustCompile("(?m)^" + line + "$").MatchString(page.Body.String()) {
			t.Errorf("no line %s in\n%s", line, page.Body)
		}
	}
	if stats := c.Do("INFO", "errorstats"); strings.Contains(stats, "errorstat_ERR:") {
		t.Errorf("a command of redis_exporter failed: %s", stats)
	}
}

// insightCommands are what RedisInsight sends for each of its pages to a server of version 7.2.
var insightCommands = map[string]string{
	"connecting": `CLIENT SETNAME redisinsight-common-2acb1d54
INFO
MODULE LIST
HELLO
CONFIG GET databases
CONFIG GET io-threads
DBSIZE
ACL CAT dangerous
COMMAND
COMMAND DOCS`,
	"browser": `SCAN 0 MATCH * COUNT 500
SCAN 0 MATCH h* COUNT 500 TYPE hash
SCAN 0 MATCH * COUNT 500 TYPE ReJSON-RL
TYPE text
TTL text
MEMORY USAGE text samples 0
STRLEN text
GETRANGE text 0 4999
SET text new XX KEEPTTL
HLEN hash
HSCAN hash 0 MATCH * COUNT 500
HSET hash field value
HDEL hash field
LLEN list
LRANGE list 0 499
LINDEX list 0
LSET list 0 x
RPUSHX list y
LPOP list 1
SCARD set
SSCAN set 0 MATCH * COUNT 500
SADD set y
SISMEMBER set y
SREM set y
ZCARD scored
ZRANGE scored 0 499 WITHSCORES
ZREVRANGE scored 0 499 WITHSCORES
ZSCAN scored 0 MATCH * COUNT 500
ZADD scored XX CH 2 x
ZSCORE scored x
ZREM scored y
EXISTS text
EXPIRE text 1000
PERSIST text
RENAMENX text renamed
UNLINK renamed`,
	"analysis": `INFO memory
INFO keyspace
INFO clients
CONFIG GET set-max-intset-entries
CONFIG GET hash-max-ziplist-entries
CONFIG GET zset-max-ziplist-entries
ACL LIST
CLIENT LIST`,
	"slow log": `SLOWLOG GET 50
CONFIG GET slowlog*
CONFIG SET slowlog-log-slower-than 10000
CONFIG SET slowlog-max-len 128
SLOWLOG RESET`,
	"pub/sub": `PUBLISH channel message
PSUBSCRIBE *
PUNSUBSCRIBE *`,
	"profiler": `MONITOR`,
}

// The commands of RedisInsight work. The list leaves out CLUSTER INFO and SENTINEL
// MASTERS: their errors tell RedisInsight that the server is neither a cluster nor a sentinel.
func TestRedisInsight(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, t.TempDir())
	for page, commands := range insightCommands {
		t.Run(page, func(t *testing.T) {
			c := harness.Dial(t, s)
			cli(t, s, "SET text 12345\nHSET hash a 1\nRPUSH list a b c\nSADD set a\nZADD scored 1 x 2 y\n")
			for command := range strings.Lines(commands) {
				c.Send(harness.Encode(strings.Fields(command)...))
				if reply := c.Reply(); reply.Type == '-' {
					t.Errorf("%s: %s", strings.TrimSpace(command), reply)
				}
			}
		})
	}
}
