// Package hostpath says where a path that a person gave lies on this machine: on which disk, behind which symbolic
// links, and whether among the files of a store. The daemon and the tools use it to refuse wrong paths. It never writes.
package hostpath

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Abs returns name as seen from the working directory dir.
func Abs(dir, name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(dir, name)
}

// IsDir reports whether path is a directory, or a link to one.
func IsDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// nearest returns name or the nearest of its parents that exists, without symbolic links.
func nearest(name string) string {
	name, _ = filepath.Abs(name) // without a working directory, the next use of the name fails too
	for {
		resolved, err := filepath.EvalSymlinks(name)
		if err == nil || name == filepath.Dir(name) {
			return resolved
		}
		name = filepath.Dir(name)
	}
}

// IsInside reports whether name is dir or below it. name need not exist.
func IsInside(name, dir string) bool {
	outer, _ := os.Stat(dir) // nil is not the same as any file
	for name = nearest(name); ; name = filepath.Dir(name) {
		if info, err := os.Stat(name); err == nil && os.SameFile(info, outer) {
			return true
		}
		if name == filepath.Dir(name) {
			return false
		}
	}
}

// IsBelow reports whether name is dir or below it. It compares only the texts, and follows no link.
func IsBelow(name, dir string) bool {
	return strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/")
}

// Resolved returns the absolute name without symbolic links. name need not exist.
func Resolved(name string) string {
	real, err := filepath.EvalSymlinks(name)
	if err == nil || name == filepath.Dir(name) {
		return real
	}
	return filepath.Join(Resolved(filepath.Dir(name)), filepath.Base(name))
}

// DeviceOf identifies the file system on which name is, or would be created.
func DeviceOf(name string) uint64 {
	var s syscall.Stat_t
	_ = syscall.Stat(nearest(name), &s) // the next use of the name reports the error
	return uint64(s.Dev)
}

// MountPointOf returns the mount point of the file system on which name is, or would be created.
func MountPointOf(name string) string {
	for name = nearest(name); name != filepath.Dir(name) && DeviceOf(filepath.Dir(name)) == DeviceOf(name); {
		name = filepath.Dir(name)
	}
	return name
}
