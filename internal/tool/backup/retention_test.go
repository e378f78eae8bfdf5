package backup

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/shard"
)

// keptAfter prunes after each of these backups, as a timer would. It returns the times of those that are left.
func keptAfter(o Options, times []time.Time) (left []string) {
	var all []listed
	for i, at := range times {
		g := &Generation{Number: i + 1, TimeMilli: at.UnixMilli()}
		_, all = o.plan(append([]listed{{number: g.Number, Generation: g, whole: true}}, all...), nil)
	}
	for _, g := range all {
		left = append(left, time.UnixMilli(g.TimeMilli).UTC().Format("2006-01-02 15"))
	}
	return left
}

func TestDailyAndWeeklyGenerations(t *testing.T) {
	var hours []time.Time
	for i := range 30*24 + 2 { // until Wednesday, 1:00
		hours = append(hours, time.Date(2027, 1, 4, i, 0, 0, 0, time.UTC))
	}
	require.Equal(t, []string{"2027-02-03 01", "2027-02-03 00", "2027-02-02 23", "2027-02-01 23", "2027-01-31 23", "2027-01-24 23"},
		keptAfter(Options{Keep: 2, KeepDaily: 3, KeepWeekly: 3}, hours))
	require.Equal(t, []string{"2027-02-03 01", "2027-01-31 23"}, keptAfter(Options{KeepWeekly: 2}, hours))
	require.Len(t, keptAfter(Options{}, hours[:50]), 50)
	for _, year := range []int{1970, 2043} {
		wrong := time.Date(year, 6, 1, 0, 0, 0, 0, time.UTC)
		require.Equal(t, []string{wrong.Format("2006-01-02 15"), "2027-02-03 01", "2027-02-02 23"},
			keptAfter(Options{KeepDaily: 3}, append(hours[:len(hours):len(hours)], wrong)), "a wrong clock costs one day")
	}
}

func TestIncompleteGenerationDoesNotCount(t *testing.T) {
	t.Parallel()
	s, d := withTwoFiles(t), newDirectory()
	s.backUp(d, Options{})
	s.pay(1)
	second, _ := s.backUp(d, Options{})
	require.NoError(t, d.FS.Remove(d.pathOf(second.log[0])))
	s.pay(1)
	made, _ := s.backUp(d, Options{Keep: 2})
	require.Equal(t, Pruned{Incomplete: []int{2}}, made.Pruned)
	s.backUp(d, Options{Keep: 2})
	require.Equal(t, []int{4, 3}, requireGood(t, d))
}

// Each record is in the log of one generation. Then it moves to a result file, which is damaged before the next backup.
func TestLastCopyOfADamagedRecordStays(t *testing.T) {
	t.Parallel()
	s, r := withTwoFiles(t), mirrorOf(newDirectory(), newDirectory())
	o := Options{Keep: 1, Mirror: r}
	for _, id := range []uint32{3, 4} {
		s.backUp(r.local, o)
		s.checkpoint()
		s.checkpoint()
		flip(t, s.fs, dataDir+"/"+resultName(id), 3)
		s.backUp(r.local, o)
		s.pay(1)
	}
	made, _ := s.backUp(r.local, o)
	require.Equal(t, 2, made.Lost())
	require.Equal(t, []int{4}, made.Removed)
	require.Equal(t, made.Pruned, made.Mirrored.Pruned)
	for _, d := range []*Directory{r.local, r.there} {
		require.Equal(t, "result of order:2", restored(t, d, 1).result("order:2"))
		require.Equal(t, "result of order:3", restored(t, d, 3).result("order:3"))
	}

	for _, key := range []string{"order:2", "order:3"} {
		s.on(key, func(tx *shard.Tx, k *shard.Key) { tx.Delete(k) })
		s.payWith(key, "copied from the backup")
	}
	s.backUp(r.local, o)
	require.Equal(t, []int{6}, requireGood(t, r.local))
	require.Equal(t, []int{6}, requireGood(t, r.there))
}

const noiseBytes = 8 << 10

// renew gives the store a new snapshot of about noiseBytes.
func (s *server) renew(seed int) {
	noise := make([]byte, noiseBytes-2000)
	_, _ = rand.NewChaCha8([32]byte{byte(seed)}).Read(noise)
	s.on("noise", func(tx *shard.Tx, k *shard.Key) { require.NoError(s.t, tx.Put(k, shard.Value{Bytes: noise})) })
	s.commit()
	s.checkpoint()
}

func TestPruningOnAFullDisk(t *testing.T) {
	t.Parallel()
	s, before := start(t), newDirectory()
	var third *Created
	for number := 1; number <= 3; number++ {
		s.renew(number)
		third, _ = s.backUp(before, Options{})
	}
	s.renew(4)
	full := func(sizeBytes int64) *Directory {
		d := copyOf(before)
		d.FS.(*vfstest.Mem).SizeBytes = sizeBytes
		return d
	}
	d := full(3 * noiseBytes)
	_, err := d.Create(s.store(), Options{Keep: 4})
	require.ErrorContains(t, err, "run this again with a smaller --keep")
	require.Equal(t, []int{3, 2, 1}, requireGood(t, d))
	made, _ := s.backUp(d, Options{Keep: 3})
	require.Equal(t, []int{1}, made.Removed)
	require.Equal(t, []int{4, 3, 2}, requireGood(t, d))

	d = full(noiseBytes)
	_, err = d.Create(s.store(), Options{Keep: 1})
	require.ErrorContains(t, err, "It did not help to remove the generations [1 2]")
	require.Equal(t, []int{3}, requireGood(t, d))

	flip(t, before.FS, before.pathOf(third.snapshot), 3)
	d = full(noiseBytes)
	_, err = d.Create(s.store(), Options{Keep: 1})
	require.True(t, vfs.IsNoSpace(err), err)
	restored(t, d, 2) // the newest intact one has stayed
}
