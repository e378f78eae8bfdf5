package hapaxstore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func opened(t *testing.T, scheme, address string) *Store {
	target, err := Parse(scheme, address, "")
	require.NoError(t, err)
	s := target.Open(store.Options{})
	t.Cleanup(func() { s.Close() })
	return s
}

func TestContract(t *testing.T) {
	storetest.RunStore(t, opened(t, "redis", testserver.StartPaced(t).Addr))
}
