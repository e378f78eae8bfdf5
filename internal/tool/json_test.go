package tool

import (
	"encoding/json"
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Scripts rely on the names of JSON fields. This test lists all of them, and no name may
// come from Go by accident.
func TestJSONOfReports(t *testing.T) {
	t.Parallel()
	fsys := vfstest.NewMem()
	forge(t, fsys,
		entry{0, pending("k\xff", "f", "me", 1000)}, entry{1, pending("k\xff", "f", "you", 1000)},
		entry{2, op.Op{Code: op.Delete, Key: []byte("k\xff")}}, entry{3, pending("l", "f", "me", 1000)},
		entry{4, op.Op{Code: op.FlushDB}})
	forgeSnapshot(t, fsys, 1, 5)
	checked, err := json.Marshal(check(t, fsys, dir))
	require.NoError(t, err)
	require.JSONEq(t, `{
		"good": false, "path": "data", "in_use": false,
		"manifest": {"log_id": "`+fmt.Sprintf("%016x", manifestOf(t, fsys).LogID)+`", "first_segment": 1, "safe_lsn": 0, "t_ms": 0},
		"snapshots": [{"file": "snapshot/snap-0000000000000001.hsnap", "id": 1, "last_lsn": 5, "keys": 0, "records": 0,
			"size_bytes": 1, "t_ms": 1800000000000, "t": "2027-01-15T08:00:00.000Z", "greatest_fence": 1000, "good": true}],
		"log": {"base_lsn": 0, "segments": 1, "first_lsn": 1, "last_lsn": 5, "records": 5, "frames": 1,
			"last_t_ms": 1800000000004, "torn_tail_bytes": 0},
		"idem": {"begun": 3, "completed": 0, "removed": 2, "live": 0, "broken": 1,
			"violations": [{"file": "wal/wal-0000000000000001.seg", "offset": 1, "lsn": 2, "t_ms": 1800000000001, "db": 0,
				"key_base64": "a/8=", "before_lsn": 1, "rule": "two owners at once"}],
			"removals": [
				{"file": "wal/wal-0000000000000001.seg", "offset": 1, "lsn": 3, "t_ms": 1800000000002, "db": 0,
					"key_base64": "a/8=", "how": "deleted"},
				{"file": "wal/wal-0000000000000001.seg", "offset": 1, "lsn": 5, "t_ms": 1800000000004, "db": 0,
					"how": "the database was flushed, with 1 record"}]}
	}`, masked(string(checked)))

	fsys = vfstest.NewMem()
	forge(t, fsys, entry{0, claimed("k", "a", 7, 1000, 1000)}, entry{1, claimed("k", "b", 8, 1000, 1000)},
		entry{2, accepted("k", "b", 8, 2, 1000)}, entry{3, claimed("l", "c", 9, 1000, 1000)}, entry{4, op.Op{Code: op.Delete, Key: []byte("l")}},
		entry{5, op.Op{Code: op.Delete, Key: []byte("k")}}, entry{6, claimed("m", "d", 10, 1000, 1000)})
	checked, err = json.Marshal(check(t, fsys, dir).Dedup)
	require.NoError(t, err)
	require.JSONEq(t, `{
		"claimed": 4, "taken_over": 1, "renewed": 0, "accepted": 1, "released": 1, "greatest_fence": 10,
		"removed": 1, "live": 1, "broken": 1,
		"violations": [{"file": "wal/wal-0000000000000001.seg", "offset": 1, "lsn": 2, "t_ms": 1800000000001, "db": 0, "key": "k",
			"before_lsn": 1, "rule": "taken over before its lease ended at 2027-01-15T08:00:01.000Z (1800000001000)"}],
		"removals": [{"file": "wal/wal-0000000000000001.seg", "offset": 1, "lsn": 6, "t_ms": 1800000000005, "db": 0, "key": "k", "how": "deleted"}]
	}`, masked(string(checked)))
	forgeSnapshot(t, fsys, 1, 5)

	stated, err := json.Marshal(stat(t, fsys, dir))
	require.NoError(t, err)
	require.NotRegexp(t, `"[A-Z]\w*":`, string(stated))
	for _, field := range []string{"manifest", "segments", "used_bytes", "size_bytes", "needed", "age_ms", "disk_bytes", "a_start_loads"} {
		require.Contains(t, string(stated), `"`+field+`":`)
	}
}

// sizes matches numbers that depend on the formats of other packages.
var sizes = regexp.MustCompile(`"(offset|size_bytes|frames)":\d+`)

func masked(s string) string { return sizes.ReplaceAllString(s, `"$1":1`) }
