//go:build integration

package rdb_test

import (
	"bufio"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/snapshot/rdb"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Values of older and newer servers are read, and redis-server reads the older ones in the same way.
func TestOtherVersions(t *testing.T) {
	conn := commandtest.DialRedis(t, "--enable-debug-command", "yes")
	in := bufio.NewReader(conn)
	redis := func(args ...string) any { return commandtest.AskRedis(t, conn, in, args...) }
	for _, p := range payloads {
		t.Run(p.name, func(t *testing.T) {
			version := max(p.version, -p.version)
			payload := rdb.Seal([]byte(p.bytes), version)
			var e op.Elements
			v, err := rdb.ReadDump(payload, &e, math.MaxInt64)
			require.NoError(t, err)
			require.Equal(t, p.want, contents(v.Type, e.Bytes))
			ours := rdb.AppendDump(nil, v.Type, e.Bytes)
			var again op.Elements
			_, err = rdb.ReadDump(ours, &again, 0)
			require.NoError(t, err)
			require.Equal(t, e, again)
			if p.version > 0 {
				require.Equal(t, "OK", redis("RESTORE", p.name, "0", string(payload)))
				require.Equal(t, "OK", redis("RESTORE", p.name+" ours", "0", string(ours)))
				require.Equal(t, redis("DEBUG", "DIGEST-VALUE", p.name), redis("DEBUG", "DIGEST-VALUE", p.name+" ours"))
			}
		})
	}
}
