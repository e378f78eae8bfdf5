package operationtest

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// database/sql does not export this error, so we know it only by its text. If Go changes the text, a client would go on
// trying to store its values in a closed database.
func TestTheErrorOfAClosedDatabaseIsKnown(t *testing.T) {
	db := sql.OpenDB(nil) // a closed database asks no driver
	require.NoError(t, db.Close())
	require.Equal(t, operation.Broken, operation.KindOf(db.PingContext(t.Context())))
}
