package datadir

import (
	"path"
	"slices"
	"sync"
)

// Held describes the files of a hold.
type Held struct {
	Dir string // SnapshotDir or ResultDir
	// Names gets the names in Dir, and returns those that must stay. Each Collect in Dir asks again, so a hold can follow
	// its reason, or lapse by itself. The directory is locked meanwhile.
	Names func(listed []string) []string
}

// HeldSnapshots returns the files in SnapshotDir for which keeps returns true, finished or not. A checkpoint and its
// conversion have one number.
func HeldSnapshots(keeps func(id uint64, name string) bool) Held {
	return Held{SnapshotDir, func(listed []string) []string {
		return slices.DeleteFunc(slices.Clone(listed), func(name string) bool {
			id, _, ok := ParseSnapshotName(name)
			return !ok || !keeps(id, name)
		})
	}}
}

type hold struct {
	Held
	reason string
}

// holds has its own mutex, so that a release never waits for the disk.
type holds struct {
	mu  sync.Mutex
	all []*hold

	reasons map[string]map[string]string // by directory and name, at the last Collect. Dir.Lock guards it
}

// Hold keeps files that the manifest does not need, until release is called. A held checkpoint keeps its result files.
// reason completes "it is kept because". Neither Hold nor release needs Lock, but a Collect that has begun may miss the hold.
func (d *Dir) Hold(reason string, files Held) (release func()) {
	h, added := &d.holds, &hold{files, reason}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.all = append(h.all, added)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.all = slices.DeleteFunc(h.all, func(other *hold) bool { return other == added })
	}
}

// HeldFor returns why the last Collect has kept the file with this path below the directory, or "" if no hold had it.
func (d *Dir) HeldFor(name string) string { return d.holds.reasons[path.Dir(name)][path.Base(name)] }

// held returns the reasons of the held files in dir, by their names.
func (h *holds) held(dir string, listed []string) map[string]string {
	h.mu.Lock()
	all := slices.Clone(h.all)
	h.mu.Unlock()
	reasons := map[string]string{}
	for _, hold := range all {
		if hold.Dir != dir {
			continue
		}
		for _, name := range hold.Names(listed) {
			reasons[name] = hold.reason
		}
	}
	if h.reasons == nil {
		h.reasons = map[string]map[string]string{}
	}
	h.reasons[dir] = reasons
	return reasons
}
