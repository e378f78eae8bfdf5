package migrate

import (
	"fmt"

	"github.com/hapaxkv/hapax/internal/op"
)

// intake takes what rdb.ReadFile finds.
type intake struct {
	s       *Store
	leftOut map[string]LeftOut
	skips   bool // the present key has expired
}

// Value implements rdb.Sink.
func (in *intake) Value(o *op.Op) error {
	if o.Code == op.Put {
		in.skips = in.expired(o)
	}
	if in.skips {
		return nil
	}
	if o.DB >= mostDatabases {
		return fmt.Errorf("it has keys in database %d, but Hapax reads only the first %d databases", o.DB, mostDatabases)
	}
	in.s.Databases = max(in.s.Databases, o.DB+1)
	in.s.keys.add(o)
	return nil
}

func (in *intake) expired(o *op.Op) bool {
	if o.DeadlineMilli == 0 || o.DeadlineMilli > in.s.nowMilli {
		return false
	}
	in.s.Expired++
	return true
}

// Unknown implements rdb.Sink.
func (in *intake) Unknown(db int, key []byte, what string) error {
	l, found := in.leftOut[what]
	if !found {
		l = LeftOut{What: what, DB: db, Key: string(key)}
	}
	l.Count++
	in.leftOut[what] = l
	return nil
}
