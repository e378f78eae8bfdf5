package program

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/server/config"
)

func TestClusterJoin(t *testing.T) {
	good := config.Default().With("cluster-nodes", "d:6379").With("cluster-enabled", "yes").With("cluster-join", "a:6379 D:6379 b:1@2 a:6379")
	require.NoError(t, checkNode(good, nil))
	require.Equal(t, []string{"a:16379", "b:2"}, good.Seeds())
	for _, c := range [][3]string{
		{"cluster-nodes", "", "needs cluster-nodes"},
		{"cluster-enabled", "no", "needs cluster-enabled yes"},
		{"leader-port", "6380", "cannot be used with leader-port"},
		{"tls-leader-port", "6380", "cannot be used with leader-port"},
	} {
		require.ErrorContains(t, checkNode(good.With(c[0], c[1]), nil), c[2])
	}
}
