package hapaxstore

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestWarningsAboutAServer(t *testing.T) {
	for flags, want := range map[string]string{
		"--appendfsync always":   "",
		"--appendfsync everysec": "The store has appendfsync everysec",
		"--appendonly no":        "The store has appendonly no",
		"--appendfsync always --maxmemory 1gb --maxmemory-policy allkeys-lru":                  "",
		"--appendfsync always --maxmemory 1gb --maxmemory-policy allkeys-lru --idem-evict yes": "The store has idem-evict yes",
	} {
		_, client := busyBatcher(t, testserver.Start(t, strings.Fields(flags)...).Addr, "")
		got, _, _ := strings.Cut(strings.Join(New(client).warnings(t.Context()), "\n"), ". ")
		require.Equal(t, want, got, flags)
	}
}
