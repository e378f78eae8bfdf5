package ops

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// scanner is a store that can only scan.
type scanner struct {
	Store
	scan func(*Search)
}

func (c scanner) Scan(_ context.Context, s *Search) { c.scan(s) }

func TestASearchByCallerKeepsFewOperations(t *testing.T) {
	const all, limit, stride = 1000, 10, 377 // the stride shuffles the times
	found, err := Query{Caller: "ann", Limit: limit}.callerSearch(nil).run(t.Context(), scanner{scan: func(s *Search) {
		s.Begin(1)
		for i := range int64(2 * all) { // a scan may return a key twice
			second := i * stride % all
			s.Add([]Operation{{Key: fmt.Sprintf("p:{%064x}", second), State: Done, Label: "ann POST /pay k", Began: time.Unix(second, 0)}}, 0)
			require.Less(t, len(s.found), 3*limit)
		}
	}})
	require.NoError(t, err)
	require.Len(t, found, limit)
	require.EqualValues(t, all-limit, found[0].Began.Unix())
}
