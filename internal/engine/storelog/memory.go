package storelog

import (
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// memoryLog takes the place of the log in a store without one. It numbers records and
// drops them. Next returns nil, so that transactions do not encode their records.
//
// While a snapshot runs, memoryLog keeps the records, because the snapshot ends with the
// records made during it. This begins and ends under the locks of all shards, so no
// transaction sees it change.
type memoryLog struct {
	last atomic.Uint64
	t    atomic.Int64

	gathering bool // records are kept; changed under all shards' locks, read under any
	mu        sync.Mutex
	limit     int64 // how many bytes to keep at most
	size      int64
	full      bool     // the limit was exceeded and the records were dropped
	chunks    [][]byte // of records: LSN, T, length, payload
	at        int      // offset in the last chunk of the record that Next began
}

// gatherBytes is how many bytes of records are kept at most (I12). If more is written
// during a snapshot, the snapshot fails.
const gatherBytes = 256 << 20

const (
	gatherChunkBytes  = 1 << 20
	gatherHeaderBytes = 20
)

var errGatheredTooMuch = errors.New("more than 256 MB was written while it ran, which is too much to keep in memory, " +
	"and there is no log (appendonly is no)")

func (m *memoryLog) Lock() {
	if m.gathering {
		m.mu.Lock()
	}
}

func (m *memoryLog) Unlock() {
	if m.gathering {
		m.mu.Unlock()
	}
}

func (m *memoryLog) Next(tMilli int64) []byte {
	if !m.gathering {
		if m.t.Load() != tMilli { // a store would wait for all earlier writes to memory
			m.t.Store(tMilli)
		}
		return nil
	}
	tMilli = max(tMilli, m.t.Load())
	m.t.Store(tMilli)
	if m.full {
		return nil
	}
	n := len(m.chunks)
	if n == 0 || len(m.chunks[n-1]) >= gatherChunkBytes {
		m.chunks = append(m.chunks, make([]byte, 0, gatherChunkBytes+gatherChunkBytes/8))
		n++
	}
	chunk := m.chunks[n-1]
	m.at = len(chunk)
	chunk = binary.LittleEndian.AppendUint64(chunk, m.last.Load()+1)
	chunk = binary.LittleEndian.AppendUint64(chunk, uint64(tMilli))
	return binary.LittleEndian.AppendUint32(chunk, 0)
}

func (m *memoryLog) Done(buf []byte) journal.LSN {
	if buf != nil {
		m.keep(buf)
	}
	return journal.LSN(m.last.Add(1))
}

// keep stores the record in buf, which is the buffer of Next with the payload appended.
func (m *memoryLog) keep(buf []byte) {
	binary.LittleEndian.PutUint32(buf[m.at+gatherHeaderBytes-4:], uint32(len(buf)-m.at-gatherHeaderBytes))
	m.chunks[len(m.chunks)-1] = buf
	if m.size += int64(len(buf) - m.at); m.size > m.limit {
		m.chunks, m.full = nil, true
	}
}

func (m *memoryLog) Last() journal.LSN    { return journal.LSN(m.last.Load()) }
func (m *memoryLog) LastT() int64         { return m.t.Load() }
func (m *memoryLog) Durable() journal.LSN { return m.Last() }
func (m *memoryLog) Synced() journal.LSN  { return 0 }

// begin sets the last record and T of the store that was loaded.
func (m *memoryLog) begin(last journal.LSN, tMilli int64) {
	m.last.Store(uint64(last))
	m.t.Store(tMilli)
}

// gather begins to keep records, up to limit bytes. All shards must be locked.
func (m *memoryLog) gather(limit int64) { m.gathering, m.limit = true, limit }

// drop stops keeping records and forgets them. All shards must be locked.
func (m *memoryLog) drop() {
	m.gathering, m.full = false, false
	m.chunks, m.size = nil, 0
}

// take stops keeping records and returns them. All shards must be locked.
func (m *memoryLog) take() (gathered, error) {
	g, full := gathered{chunks: m.chunks}, m.full
	m.drop()
	if full {
		return gathered{}, errGatheredTooMuch
	}
	return g, nil
}

// gathered is a queue of records.
type gathered struct {
	chunks [][]byte
	at     int
}

// next removes and returns the first record. ok is false if there is none.
func (g *gathered) next() (lsn journal.LSN, tMilli int64, payload []byte, ok bool) {
	for len(g.chunks) > 0 && g.at == len(g.chunks[0]) {
		g.chunks[0], g.chunks, g.at = nil, g.chunks[1:], 0
	}
	if len(g.chunks) == 0 {
		return 0, 0, nil, false
	}
	b := g.chunks[0][g.at:]
	n := gatherHeaderBytes + int(binary.LittleEndian.Uint32(b[16:]))
	g.at += n
	return journal.LSN(binary.LittleEndian.Uint64(b)), int64(binary.LittleEndian.Uint64(b[8:])), b[gatherHeaderBytes:n], true
}
