package vfs

// Uncached returns f with a Sync that also calls DropCache.
func Uncached(f File) File { return uncachedFile{f} }

type uncachedFile struct{ File }

func (f uncachedFile) Sync() error {
	defer DropCache(f.File)
	return f.File.Sync()
}
