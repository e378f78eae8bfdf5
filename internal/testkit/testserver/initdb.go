package testserver

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// emptyCluster has the files that the first initdb of this process has made. The later servers get a copy,
// which takes a fraction of the processor time. It is in memory, so nobody has to remove it.
var emptyCluster struct {
	sync.Mutex
	files []clusterFile // each directory is before its contents
}

type clusterFile struct {
	name     string
	isDir    bool
	contents []byte
}

// initdb creates the data directory.
func (p *Postgres) initdb() error {
	emptyCluster.Lock()
	defer emptyCluster.Unlock()
	if emptyCluster.files != nil {
		return p.writeCluster(emptyCluster.files)
	}
	cmd := p.command("initdb", "-D", p.data(), "-U", "hapax", "--auth=trust", "-E", "UTF8", "--locale=C", "--no-sync")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w\n%s", err, out)
	}
	files, err := readCluster(os.DirFS(p.data()))
	if err == nil {
		emptyCluster.files = files
	}
	return err
}

func readCluster(dir fs.FS) (files []clusterFile, err error) {
	err = fs.WalkDir(dir, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		f := clusterFile{name: name, isDir: d.IsDir()}
		if !f.isDir {
			f.contents, err = fs.ReadFile(dir, name)
		}
		files = append(files, f)
		return err
	})
	return files, err
}

func (p *Postgres) writeCluster(files []clusterFile) (err error) {
	for _, f := range files {
		path := filepath.Join(p.data(), f.name)
		if f.isDir {
			err = os.Mkdir(path, 0o700)
		} else {
			err = os.WriteFile(path, f.contents, 0o600)
		}
		if err == nil && p.owns != nil {
			err = os.Chown(path, int(p.owns.Uid), int(p.owns.Gid))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
