package httpidem

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/sqlstore"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// UnknownOperation is an operation in a database whose outcome is unknown: it began in hold mode, and
// its owner has died or given up.
type UnknownOperation struct {
	Key   string    // Config.KeyPrefix and the operation's id
	Label string    // with Go's escapes for all but printable ASCII
	Since time.Time // when its lease ended, by the database's clock

	row sqlstore.Held
}

// ErrChanged: the operation is no longer as [SQL.Unknown] has returned it. Its owner has come back,
// somebody else has ended it, or it has expired. Nothing was changed.
var ErrChanged = errors.New("httpidem: the operation has changed since it was listed")

// Unknown returns the operations whose outcome is unknown, the oldest first. It reads the whole table.
func (s *SQL) Unknown(ctx context.Context) ([]UnknownOperation, error) {
	if s.err != nil {
		return nil, s.err
	}
	rows, err := s.table.Unknown(ctx)
	var all []UnknownOperation
	for _, row := range rows {
		all = append(all, UnknownOperation{row.Key, hapax.OwnerLabel(row.Token), time.UnixMilli(row.LeaseEndMilli), row})
	}
	return all, inSQL(err)
}

// Resolve records that the operation took effect. Repeats get this response.
func (s *SQL) Resolve(ctx context.Context, op UnknownOperation, status int, header http.Header, body []byte) error {
	response := &stored.Response{Status: status, Header: canonical(header), Body: body}
	result := response.Encode()
	if _, err := stored.Decode(result); err != nil {
		return fmt.Errorf("%w: it needs a status from 200 to 999, no body with 204 or 304, and no header that is empty or never replayed", err)
	}
	return s.end(ctx, op, result)
}

// Release records that the operation had no effect. The next request with its key runs it.
func (s *SQL) Release(ctx context.Context, op UnknownOperation) error { return s.end(ctx, op, nil) }

func (s *SQL) end(ctx context.Context, op UnknownOperation, result []byte) error {
	if s.err != nil {
		return s.err
	}
	err := s.table.End(ctx, op.row, result != nil, result)
	if errors.Is(err, ErrOwnershipLost) {
		return ErrChanged
	}
	return inSQL(err)
}
