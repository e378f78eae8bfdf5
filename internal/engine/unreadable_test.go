package engine

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

func TestLogEditsADamagedRecord(t *testing.T) {
	w := stored(t, 10)
	w.checkpoints(2)
	w.store("later", 1, dayMilli)
	w.checkpoints(1)
	w.appendTo(0, "r1", "more")
	w.appendTo(0, "r1", "again")
	w.setDeadline(0, "r2", 0)
	w.setDeadline(0, "r3", 0)
	w.put(0, "r3", "replaced", 0)
	w.commit()

	busy := w.killed()
	defer busy.leave()
	busy.fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: results.Name(1), Nth: 3, Err: syscall.ENOMEM})
	require.ErrorIs(t, busy.open(), syscall.ENOMEM, "the next start can read the record")

	name := w.eng.results.PathOf(1)
	spoilers["flipped bit"](w, name)
	next := w.killed()
	defer next.leave()
	require.NoError(t, next.open())
	require.Contains(t, next.log.text(), `The log changes the record of key "r1"`)
	spoilers["flipped bit"](next, name) // a good copy
	next.reopened()
	next.checkpoints(2)
	again := next.killed()
	defer again.leave()
	require.NoError(t, again.open())
	for _, w := range []*world{next, again} {
		for _, key := range []string{"r3", "r4", "later0"} {
			value, err := w.get(key)
			require.NoError(t, err)
			require.Equal(t, w.now()[cell{0, key}].value, value)
		}
		_, err := w.get("r1")
		require.ErrorContains(t, err, results.Name(1))
		require.NoError(t, w.take(cause.Save))
		require.Contains(t, w.log.text(), "lacks records that cannot be read: 2,")
		w.clock.AdvanceMilli(2 * dayMilli)
		_, err = w.get("r2")
		require.ErrorContains(t, err, results.Name(1), "it has not expired")
		require.NoError(t, w.eng.Store.Check())
	}
}
