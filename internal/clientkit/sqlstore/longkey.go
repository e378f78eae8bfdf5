package sqlstore

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/hapaxkv/hapax/internal/sqltable"
)

// An index of PostgreSQL refuses a key that has more than about 2,700 bytes after compression.
// The row of such a key is named by a digest instead. Every key that fits keeps its own name,
// because earlier releases look for it there. Only the database knows which long keys fit.
const (
	alwaysFitsBytes = 2000
	digestPrefix    = "\x1fhapax-long-key:"
)

func digest(key string) string {
	return fmt.Sprintf("%s%x", digestPrefix, sha256.Sum256([]byte(key)))
}

// rowName returns the name of the key's row. For a long key without a row, that is the key itself.
func (t *Table) rowName(ctx context.Context, key string) (string, error) {
	switch key = t.RowKey(key); {
	case t.dialect != sqltable.Postgres:
		return key, nil
	case strings.HasPrefix(key, digestPrefix): // it must not get the row of a long key
		return digest(key), nil
	case len(key) <= alwaysFitsBytes:
		return key, nil
	}
	var name string
	err := t.scan(ctx, []any{&name}, t.text.name, digest(key))
	if errors.Is(err, sql.ErrNoRows) {
		return key, nil
	}
	return name, err
}
