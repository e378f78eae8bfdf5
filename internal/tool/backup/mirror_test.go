package backup

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
)

// remote copies as the simplest backends of rclone do: in place, so a failure leaves a short file.
type remote struct {
	local, there *Directory
	// before runs before each listing, and each change of a file. Its error ends the command.
	before     func(command, name string) error
	unreadable string // a file that is listed, but cannot be fetched
}

func mirrorOf(local, there *Directory) *remote {
	return &remote{local: local, there: there, before: func(string, string) error { return nil }}
}

func (d *Directory) text(name string) ([]byte, error) {
	return vfs.ReadSmall(d.FS, path.Join(d.Path, name), 1<<30)
}

func (*remote) String() string { return "offsite:" }

func (r *remote) List() (map[string]int64, error) {
	if err := r.before("list", ""); err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	for _, dir := range []string{generationsDir, filesDir, TailDir} {
		names, _ := r.there.FS.List(path.Join(destDir, dir))
		for _, name := range names {
			text, _ := r.there.text(path.Join(dir, name))
			sizes[path.Join(dir, name)] = int64(len(text))
		}
	}
	return sizes, nil
}

func (r *remote) Read(names []string) (texts map[string][]byte, err error) {
	texts = map[string][]byte{}
	for _, name := range names {
		text, failed := r.there.text(name)
		if failed == nil && name == r.unreadable {
			failed = syscall.EACCES
		}
		if failed == nil {
			texts[name] = text
		}
		err = errors.Join(err, failed)
	}
	return texts, err
}

func (r *remote) Differing(names []string) (differing []string, _ error) {
	for _, name := range names {
		here, _ := r.local.text(name)
		if there, _ := r.there.text(name); !bytes.Equal(here, there) {
			differing = append(differing, name)
		}
	}
	return differing, nil
}

var errSkip = errors.New("the command reports success without doing anything")

func (r *remote) Send(names []string, replace bool) error {
	for _, name := range names {
		failed := r.before("send", name)
		if _, err := r.there.text(name); err == nil && !replace || failed == errSkip {
			continue
		}
		text, err := r.local.text(name)
		if failed != nil {
			text = text[:len(text)/2]
		}
		if err = errors.Join(err, r.there.FS.MkdirAll(path.Join(destDir, path.Dir(name)))); err == nil {
			_, err = writeVerified(r.there.FS, path.Join(destDir, name), contentIn(text), &meter{})
		}
		if err = errors.Join(err, failed); err != nil {
			return err
		}
	}
	return nil
}

func (r *remote) Put(name string, text []byte) error {
	failed := r.before("put", name)
	if failed != nil {
		text = text[:len(text)/2]
	}
	err := r.there.FS.MkdirAll(path.Join(destDir, TailDir))
	if err == nil {
		_, err = writeVerified(r.there.FS, path.Join(destDir, name), contentIn(text), &meter{})
	}
	return errors.Join(err, failed)
}

func (r *remote) Remove(names []string) error {
	for _, name := range names {
		if err := r.before("remove", name); err != nil {
			return err
		}
		if err := r.there.FS.Remove(path.Join(destDir, name)); err != nil {
			return err
		}
	}
	return nil
}

// mirrored returns a store with generations 1 and 2 in a directory and in its mirror.
func mirrored(t *testing.T) (s *server, r *remote) {
	s, r = withTwoFiles(t), mirrorOf(newDirectory(), newDirectory())
	for range 2 {
		s.pay(1)
		s.backUp(r.local, Options{Mirror: r})
	}
	s.pay(1)
	return s, r
}

func copyOf(d *Directory) *Directory { return in(d.FS.(*vfstest.Mem).Kill()) }

func TestMirrorKeepsWhatIsLostLocally(t *testing.T) {
	t.Parallel()
	s, before := mirrored(t)
	for _, damage := range damages {
		for _, dir := range []string{generationsDir, filesDir} {
			for _, name := range names(t, before.local.FS, destDir, dir) {
				r := mirrorOf(copyOf(before.local), copyOf(before.there))
				damage(t, r.local.FS, path.Join(destDir, dir, name))
				s.backUp(r.local, Options{Keep: 3, Mirror: r})
				require.Equal(t, []int{3, 2, 1}, requireGood(t, r.there))
			}
		}
	}
	r := mirrorOf(newDirectory(), before.there)
	_, want := s.backUp(r.local, Options{Keep: 2, Mirror: r})
	require.Equal(t, []int{3, 2}, requireGood(t, r.there), "an empty directory continues the mirror")
	requireNoLeftovers(t, r.there)
	requireResults(t, r.there, 0, want)
}

func TestMirrorGetsBackWhatItHasLost(t *testing.T) {
	t.Parallel()
	s, before := mirrored(t)
	second, err := before.local.readManifest(2)
	require.NoError(t, err)
	for kind, damage := range damages {
		for _, name := range []string{manifestName(2), fileName(second.snapshot), fileName(second.log[0])} {
			if kind == "flipped" && name == fileName(second.log[0]) {
				continue // only the files of the new generation are compared
			}
			r := mirrorOf(copyOf(before.local), copyOf(before.there))
			damage(t, r.there.FS, path.Join(destDir, name))
			made, _ := s.backUp(r.local, Options{Mirror: r})
			require.Equal(t, []int{3, 2, 1}, requireGood(t, r.there))
			require.True(t, name == manifestName(2) || made.Mirrored.Replaced[0] == name)
		}
	}
}

func TestMirrorGetsNoDamagedFile(t *testing.T) {
	t.Parallel()
	s, r := mirrored(t)
	second, err := r.local.readManifest(2)
	require.NoError(t, err)
	flip(t, r.local.FS, r.local.pathOf(second.log[0]), 3)
	r.there = newDirectory()
	s.backUp(r.local, Options{Mirror: r})
	require.Equal(t, []int{3, 1}, requireGood(t, r.there))
}

func TestOldMachineLeavesTheMirrorAlone(t *testing.T) {
	t.Parallel()
	old, r := mirrored(t)
	next := mirrorOf(copyOf(r.there), r.there)
	back := restored(t, next.local, 0)
	back.payWith("on the new machine", "x")
	back.backUp(next.local, Options{Mirror: next})

	old.pay(10)
	r.before = func(command, _ string) error {
		require.Equal(t, "list", command)
		return nil
	}
	made, err := r.local.Create(old.store(), Options{Keep: 1, Mirror: r})
	require.ErrorContains(t, err, "generation 4 is in dest, but not in its mirror: another store has taken the place of data in offsite:")
	require.Nil(t, made.Mirrored)
	requireResults(t, r.local, 0, old.paid)

	r.local = newDirectory()
	made, err = r.local.Create(start(t).store(), Options{Keep: 1, Mirror: r})
	require.ErrorContains(t, err, "offsite: has the backups of another store")
	require.Nil(t, made, "a backup of an empty store would be in the way of the restore")
}

func TestMirrorFailsAtEachStep(t *testing.T) {
	t.Parallel()
	s, before := mirrored(t)
	s.checkpoint()
	s.pay(1)
	for nth, reached := 1, true; reached; nth++ {
		r, steps := mirrorOf(copyOf(before.local), copyOf(before.there)), 0
		r.before = func(string, string) error {
			if steps++; steps >= nth {
				return syscall.ECONNRESET
			}
			return nil
		}
		made, err := r.local.Create(s.store(), Options{Keep: 2, Mirror: r})
		reached = steps >= nth
		require.Equal(t, reached, err != nil, "%v", err)
		require.Equal(t, []int{3, 2}, requireGood(t, r.local))
		report, text := checked(t, r.there)
		intact := 0
		for _, g := range report.Generations {
			if require.True(t, g.Intact || g.Number == 3 && g.TimeMilli == 0 && made.Mirrored == nil, text); g.Intact {
				intact++
			}
		}
		require.GreaterOrEqual(t, intact, 2, text)

		s.backUp(r.local, Options{Keep: 2, Mirror: mirrorOf(r.local, r.there)})
		require.Equal(t, []int{4, 3}, requireGood(t, r.there))
		requireNoLeftovers(t, r.there)
	}
}

func TestMirrorThatLosesAnUpload(t *testing.T) {
	t.Parallel()
	s, before := mirrored(t)
	for _, dir := range []string{filesDir, generationsDir} {
		r := mirrorOf(copyOf(before.local), copyOf(before.there))
		r.before = func(command, name string) error {
			if require.NotEqual(t, "remove", command); path.Dir(name) == dir {
				return errSkip
			}
			return nil
		}
		s.clock.AdvanceMilli(60_000)
		notedMilli := ReadLast(s.fs, dataDir).TimeMilli
		made, err := r.local.Create(s.store(), Options{Keep: 1, Mirror: r})
		require.ErrorContains(t, err, "files are missing there")
		require.NoError(t, made.NoteIn(s.fs, dataDir, nil))
		require.Equal(t, notedMilli, ReadLast(s.fs, dataDir).TimeMilli, "the alert covers the mirror")
	}
}

func TestNotesAreWrittenBeforeTheMirror(t *testing.T) {
	t.Parallel()
	s, r := mirrored(t)
	s.clock.AdvanceMilli(60_000)
	_, err := r.local.Create(s.store(), Options{Mirror: r, Published: func(made *Created) {
		require.NoError(t, made.NoteIn(s.fs, dataDir, nil))
		require.Less(t, ReadLast(s.fs, dataDir).TimeMilli, made.TimeMilli)
	}})
	require.NoError(t, err)
	made, _ := s.backUp(r.local, Options{Mirror: r})
	require.Zero(t, made.MadeByCopy, "a backup that is killed during its upload is no copy")
	require.Equal(t, made.TimeMilli, ReadLast(s.fs, dataDir).TimeMilli)
}

// The other node begins and ends its backup while this one sends its files.
func TestTwoBackupsWriteToOneMirror(t *testing.T) {
	t.Parallel()
	s, r := mirrored(t)
	var want map[string]string
	r.before = func(command, _ string) error {
		if other := mirrorOf(newDirectory(), r.there); command == "send" && want == nil {
			s.pay(1)
			_, want = s.backUp(other.local, Options{Keep: 1, Mirror: other})
		}
		return nil
	}
	_, err := r.local.Create(s.store(), Options{Keep: 1, Mirror: r})
	require.ErrorContains(t, err, "another backup has written its own generation 3")
	requireResults(t, r.there, 3, want)
}

func TestFullMirror(t *testing.T) {
	t.Parallel()
	s, r := start(t), mirrorOf(newDirectory(), newDirectory())
	r.there.FS.(*vfstest.Mem).SizeBytes = 3 * noiseBytes
	for number := 1; number <= 4; number++ {
		s.renew(number)
		_, err := r.local.Create(s.store(), Options{Keep: 10, Mirror: r})
		require.Equal(t, number == 4, vfs.IsNoSpace(err), fmt.Sprint(err))
	}
	s.backUp(r.local, Options{Keep: 2, Mirror: r})
	require.Equal(t, []int{5, 4}, requireGood(t, r.there))
	requireNoLeftovers(t, r.there)
}
