package program

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/command/all"
	"github.com/hapaxkv/hapax/internal/server/config"
)

func TestSafestValues(t *testing.T) {
	for _, c := range []struct{ name, own, theirs, want string }{
		{"databases", "32", "16", "16"},
		{"databases", "16", "32", "16"},
		{"databases", "32", "2", "4"}, // the first four are in use
		{"databases", "32", "many", "32"},
		{"maxmemory", "900", "1000", "1000"},
		{"maxmemory", "1000", "900", "1000"},
		{"maxmemory", "900", "0", "0"},
		{"maxmemory", "0", "900", "0"},
		{"maxmemory-policy", "allkeys-lru", "noeviction", "noeviction"},
		{"maxmemory-policy", "allkeys-lru", "volatile-ttl", "volatile-ttl"},
		{"maxmemory-policy", "volatile-ttl", "allkeys-lru", "volatile-ttl"},
		{"maxmemory-policy", "allkeys-lru", "allkeys-lfu", "allkeys-lru"},
		{"maxmemory-policy", "allkeys-lru", "volatile-of-a-later-version", "allkeys-lru"},
		{"idem-evict", "yes", "no", "no"},
		{"idem-evict", "no", "yes", "no"},
		{"idem-protect", "no", "yes", "yes"},
		{"idem-protect", "yes", "no", "yes"},
		{"idem-protect", "no", "auto", "auto"},
		{"idem-protect", "auto", "no", "auto"},
		{"idem-protect", "auto", "yes", "yes"},
		{"idem-protect", "yes", "auto", "yes"},
		{"cluster-reads", "lease", "quorum", "quorum"},
		{"cluster-voters", "3", "5", "3"},
	} {
		earlierVersion := map[string]string(nil)
		got, changes := safest(config.Default().With(c.name, c.own), []map[string]string{earlierVersion, {c.name: c.theirs}}, 4)
		require.Equal(t, c.want, got.Text(c.name), "%+v", c)
		require.Equal(t, c.want != c.own, changes != "", "%+v", c)
	}
}

// What is the same for all passwords cannot help to guess one.
func TestSharedSettingsDependOnNoSecret(t *testing.T) {
	shared := func(secret, rule string) map[string]string {
		users := acl.NewUsers(all.Commands.Catalog())
		users.Require(secret)
		require.NoError(t, users.Set("app", []string{"on", ">" + secret, rule}))
		cfg := config.Default().With("requirepass", secret).With("cluster-secret", secret)
		return (&configStore{cfg: cfg, users: &userSource{all: users}}).Shared()
	}
	require.Equal(t, shared("one", "+get"), shared("another", "+get"))
	require.NotEqual(t, shared("one", "+get"), shared("one", "+set"))
}
