package engine

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// slowAuditor has read the log up to a record, and records the state of the engine when
// it is called.
type slowAuditor struct {
	read journal.LSN
	err  error

	eng    func() *Engine
	log    journal.Source
	closed bool
}

func (a *slowAuditor) Begin(log journal.Source) error {
	if !a.eng().Loading() {
		return errors.New("transactions may have begun")
	}
	a.log = log
	return a.err
}

func (a *slowAuditor) KeepFrom() journal.LSN { return a.read + 1 }
func (a *slowAuditor) Refusal() error        { return nil }
func (a *slowAuditor) Close()                { a.closed = a.log.Sync() == nil }

// Records that are in both snapshots stay in the log until the auditor has read them.
func TestLogStaysForTheAudit(t *testing.T) {
	w := newWorld(t, 1)
	a := &slowAuditor{eng: func() *Engine { return w.eng }}
	w.opts.Audit = a
	require.NoError(t, w.open())
	fill := func() {
		for range 3 {
			for range 20 {
				w.put(0, "k", string(make([]byte, 1000)), 0)
				w.commit()
			}
			w.snapshot(nil)
		}
		require.NoError(t, w.err)
	}
	fill()
	require.EqualValues(t, 1, w.eng.Log().FirstLSN())
	require.EqualValues(t, 1, w.eng.dir.Manifest().FirstSegment)
	a.read = w.eng.Log().Last()
	fill()
	require.Greater(t, w.eng.Log().FirstLSN(), journal.LSN(50))
	require.LessOrEqual(t, w.eng.Log().FirstLSN(), a.KeepFrom())
	require.NoError(t, w.eng.Close())
	require.True(t, a.closed, "the log was still open")

	next := w.killed()
	next.opts.Audit = &slowAuditor{eng: func() *Engine { return next.eng }, err: errors.New("no audit file")}
	require.ErrorContains(t, next.open(), "no audit file")
	require.NoError(t, next.eng.Close())
}
