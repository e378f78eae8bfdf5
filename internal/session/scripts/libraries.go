package scripts

import (
	"github.com/hapaxkv/hapax/internal/lua"
	"github.com/hapaxkv/hapax/internal/lua/functions"
	"github.com/hapaxkv/hapax/internal/shard"
)

// WithLibraries brings the libraries up to date with their stored texts, and calls use. That counts as a
// running function, because the text of a library may take long.
func (rt *Runtime) WithLibraries(stored *shard.Libraries, memoryBytes int64, use func(*functions.Set) error) error {
	if rt.libraries == nil || rt.libraries.MemoryBytes() != int(memoryBytes) {
		rt.stopLibraries()
		rt.libraries = functions.NewSet(rt.host, int(memoryBytes), rt.version)
	}
	rt.ofLibrary.Store(true)
	rt.stage.Store(scriptReads)
	err := rt.libraries.Update(stored)
	if err == nil {
		err = use(rt.libraries)
	}
	rt.stage.Store(noScript)
	rt.running.Store(nil)
	rt.ofLibrary.Store(false)
	if m := rt.LibraryMachine(); m != nil {
		rt.libraryBytes.Store(int64(m.KeptBytes()))
	}
	return err
}

// Function returns a function of a library as a script. It can run only inside WithLibraries.
func Function(f *lua.Registered) Script {
	return Script{Name: f.Name, Function: true, Flags: HasFlags | Flags(f.Flags), chunk: f.Chunk}
}

// LibraryMachine returns the machine of the libraries, nil if there is none.
func (rt *Runtime) LibraryMachine() *lua.Machine {
	if rt.libraries == nil {
		return nil
	}
	return rt.libraries.Machine()
}

// PruneLibraries frees the libraries that the store does not have any more.
func (rt *Runtime) PruneLibraries(tx *shard.Tx) {
	if stats, _ := tx.LibraryStats(); stats.Libraries == 0 {
		rt.stopLibraries()
	} else if rt.libraries != nil {
		rt.libraries.Prune(tx.Libraries())
	}
}

func (rt *Runtime) stopLibraries() {
	rt.libraries = nil
	rt.libraryBytes.Store(0)
}
