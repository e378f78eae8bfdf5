package store

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNoGroupHidesBehindTheOthers(t *testing.T) {
	info := func(fields string) map[string]string { return ParseInfo(strings.ReplaceAll(fields, " ", "\n")) }
	got := combineInfo([]map[string]string{
		info("used_memory:500 maxmemory:1000 disk_free_bytes:7 dedup_unknown_claims:0 dedup_unknown_min_ttl_msec:0 backup_age_sec:60 purge_last_status:err"),
		info("used_memory:90 maxmemory:100 disk_free_bytes:9 dedup_unknown_claims:2 dedup_unknown_min_ttl_msec:8 backup_age_sec:5 purge_last_status:ok"),
		info("used_memory:900 maxmemory:0 dedup_unknown_claims:3 dedup_unknown_min_ttl_msec:6 uptime_in_seconds:99 purge_last_status:ok"),
	})
	require.Equal(t, info("used_memory:90 maxmemory:100 disk_free_bytes:7 dedup_unknown_claims:5 dedup_unknown_min_ttl_msec:6 backup_age_sec:99 purge_last_status:err"), got)
}
