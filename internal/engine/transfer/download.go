package transfer

import (
	"fmt"
	"path"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// A node fetches a snapshot under a temporary name, and checks it. With a checkpoint it fetches the result files too. They
// get new numbers, because this node has files of its own. Only when all are synced do they get their names: first the
// result files, then the snapshot (I15).

// download is the state of one Fetch.
type download struct {
	r     *Receiver
	from  uint64
	ref   datadir.SnapshotRef
	names []string // that the files will get. The snapshot is the first
}

// all fetches the files, or removes what it has begun.
func (d *download) all() (err error) {
	for _, step := range []func() error{d.r.Arriving, d.snapshot, d.r.Arriving, d.rename} {
		if err = step(); err != nil {
			break
		}
	}
	if err == nil {
		return nil
	}
	dir := d.r.o.Dir
	dir.Lock()
	defer dir.Unlock()
	for _, name := range d.names {
		dir.Collect(datadir.Files(name + vfs.TempSuffix)) // err is the error to report
	}
	return err
}

func (d *download) snapshot() error {
	name := d.r.o.Dir.Path(datadir.SnapshotDir, d.ref.Name())
	f, err := d.create(name)
	if err != nil {
		return err
	}
	defer f.Close() // it is synced when it is complete
	if size, err := d.copy(d.ref.Name(), d.r.disk.SnapshotFile(f)); err != nil {
		return err
	} else if size != d.ref.SizeBytes {
		return fmt.Errorf("snapshot %d has %d bytes instead of %d", d.ref.ID, size, d.ref.SizeBytes)
	}
	if d.ref.Checkpoint {
		if err := d.results(f, name); err != nil {
			return err
		}
	}
	if err := f.Sync(); err != nil {
		return err
	}
	_, err = verify(f, name, d.ref, d.r.o.Stopped)
	return err
}

// results fetches the result files of the checkpoint in f, and makes it refer to them.
func (d *download) results(f vfs.File, name string) error {
	reader, err := openSnapshot(f, name, d.ref)
	if err != nil {
		return err
	}
	if err := d.r.o.Dir.FS().MkdirAll(d.r.o.Results.Path()); err != nil {
		return err
	}
	numbers := map[uint32]uint32{}
	for _, file := range reader.Files() {
		if numbers[file.ID], err = d.result(file); err != nil {
			return err
		}
	}
	return reader.Renumber(numbers)
}

// result fetches one result file, and returns its number on this node.
func (d *download) result(file results.Info) (id uint32, err error) {
	if id, err = d.r.o.Results.NextID(); err != nil {
		return 0, err
	}
	f, err := d.create(d.r.o.Results.PathOf(id))
	if err != nil {
		return 0, err
	}
	defer f.Close() // it is synced when it is complete
	if _, err := d.copy(path.Join(d.ref.Name(), results.Name(file.ID)), d.r.disk.ResultFile(f)); err != nil {
		return 0, err
	}
	if err := results.Renumber(f, file, id); err != nil {
		return 0, err
	}
	return id, f.Sync()
}

func (d *download) create(name string) (vfs.File, error) {
	d.names = append(d.names, name)
	return d.r.o.Dir.FS().Create(name + vfs.TempSuffix)
}

// copy fetches the file that the other node's Sender opens for this name.
func (d *download) copy(name string, to vfs.File) (sizeBytes int64, err error) {
	return d.r.peers.Copy(d.from, name, func(offset int64, b []byte) error {
		_, err := to.WriteAt(b, offset)
		return err
	})
}

// rename gives the files their names. The lock keeps the result files from being removed before their checkpoint is there.
func (d *download) rename() error {
	dir := d.r.o.Dir
	dir.Lock()
	defer dir.Unlock()
	for _, names := range [][]string{d.names[1:], d.names[:1]} {
		for _, name := range names {
			if err := dir.FS().Rename(name+vfs.TempSuffix, name); err != nil {
				return err
			}
		}
		if len(names) == 0 {
			continue
		}
		if err := dir.FS().SyncDir(path.Dir(names[0])); err != nil {
			return err
		}
	}
	return nil
}
