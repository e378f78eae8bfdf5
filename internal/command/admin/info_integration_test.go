//go:build integration

package admin

import (
	"bufio"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/latency"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

// The fields of Redis 7.0 that Hapax leaves out, with the reason.
var leftOut = map[string]string{
	"atomicvar_api":             "of the C compiler",
	"gcc_version":               "of the C compiler",
	"used_cpu_sys_main_thread":  "loops are goroutines",
	"used_cpu_user_main_thread": "loops are goroutines",
}

// TestInfoHasRedisFields checks that clients and exporters find every field of Redis in the
// same section.
func TestInfoHasRedisFields(t *testing.T) {
	t.Parallel()
	conn := commandtest.DialRedis(t)
	in := bufio.NewReader(conn)
	commandtest.AskRedis(t, conn, in, "SET", "k", "v", "EX", "100")
	commandtest.AskRedis(t, conn, in, "NOSUCH")
	h := newHarness(t)
	h.Host().Report = command.Stats{
		Store: command.StoreStats{Keyspace: []command.KeyspaceStat{{DB: 0, Keys: 1, Expires: 1, AvgTTLMilli: 1}}},
		Traffic: command.TrafficStats{
			Commands: []command.CommandStat{{Name: "set", Calls: 1, Durations: &latency.Histogram{}}},
			Errors:   map[string]int64{"ERR": 1},
		},
	}
	_, theirs := infoFields(commandtest.AskRedis(t, conn, in, "INFO", "everything").(string))
	_, ours := infoFields(h.Reply("INFO", "everything").(string))
	for section, names := range theirs {
		for _, name := range names {
			if leftOut[name] == "" && section != "Latencystats" {
				require.Contains(t, ours[section], name, section)
			}
		}
	}
}
