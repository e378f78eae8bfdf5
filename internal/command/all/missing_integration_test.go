//go:build integration

package all

import (
	"bufio"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

// Every command of a real Redis is either in the table or in the list of missing ones.
func TestEveryCommandOfRedisIsKnown(t *testing.T) {
	t.Parallel()
	conn := commandtest.DialRedis(t)
	for _, name := range commandtest.AskRedis(t, conn, bufio.NewReader(conn), "COMMAND", "LIST").([]any) {
		require.True(t, command.Missing(name.(string)) || Commands.Named([]byte(name.(string))) != nil, name)
	}
}
