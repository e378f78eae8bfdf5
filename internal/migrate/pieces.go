package migrate

import (
	"github.com/hapaxkv/hapax/internal/op"
	"github.com/hapaxkv/hapax/internal/snapshot"
)

const pieceBytes = 64 << 10

// pieces writes sorted keys to a snapshot. All of them are as of record 0.
type pieces struct {
	w    *snapshot.Writer
	keys *sorter

	place     uint64  // of the last key
	adds      []op.Op // follow the present piece
	sizeBytes int64   // of the present piece, with its Adds
	doneBytes int64
	progress  func(done, total int64)
}

func (p *pieces) writeAll() (err error) {
	var all []placed
	for i := range p.keys.buckets {
		if all, err = p.keys.buckets[i].sorted(all); err != nil {
			return err
		}
		for _, x := range all {
			if err := p.write(x); err != nil {
				return err
			}
		}
	}
	return p.end(snapshot.PlaceEnd)
}

func (p *pieces) write(x placed) error {
	if p.sizeBytes >= pieceBytes && x.place > p.place { // keys with the same place are in one piece
		if err := p.end(x.place); err != nil {
			return err
		}
	}
	var o op.Op
	nextPut(x.put, &o)
	p.w.Entry(&o)
	p.place = x.place
	p.sizeBytes += int64(len(o.Key) + len(o.Value))
	for _, elements := range p.keys.adds[name{o.DB, string(o.Key)}] {
		p.adds = append(p.adds, op.Op{Code: op.Add, DB: o.DB, Type: o.Type, Key: o.Key, Value: elements})
		p.sizeBytes += int64(len(o.Key) + len(elements))
	}
	return nil
}

// end ends the present piece before this place.
func (p *pieces) end(place uint64) error {
	err := p.w.EndPiece(snapshot.Piece{End: place})
	for i := 0; i < len(p.adds) && err == nil; i++ {
		err = p.w.Elements(&p.adds[i])
	}
	p.doneBytes += p.sizeBytes
	p.adds, p.sizeBytes = p.adds[:0], 0
	if p.doneBytes > 0 {
		p.progress(p.doneBytes, p.keys.sizeBytes)
	}
	return err
}
