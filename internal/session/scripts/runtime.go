// Package scripts keeps the scripts and function libraries of a server, and the Lua machines that run them. It knows
// nothing of connections or transactions: what a script can do to the server is up to its Host.
package scripts

import (
	"container/list"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/redisversion"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/lua"
	"github.com/hapaxkv/hapax/internal/lua/functions"
	"github.com/hapaxkv/hapax/internal/resp"
)

// Host is the server as a script sees it.
type Host interface {
	lua.Host
	// PauseCompiler lets others have their turn while a long script is compiled.
	PauseCompiler()
	// Compiled reports the garbage that the compilation of a script leaves.
	Compiled(garbageBytes int)
}

// Runtime holds the scripts of a server, and runs one at a time. The caller guards it with a lock: that of the
// first shard. Only AddStats, ResetStats and the methods of Activity are safe without it.
//
// Methods that may need a machine take script-max-memory. A machine with another limit is replaced.
type Runtime struct {
	Activity
	host    Host
	version redisversion.Version

	machine     *lua.Machine // nil until the first script
	memoryBytes int64        // its limit
	bySHA       map[string]*Script
	byText      map[string]*Script
	recent      list.List // scripts that came by EVAL, the last one used first
	recentBytes int       // size of their texts
	chunkBytes  int       // about the memory of all chunks that were compiled since dropChunks

	libraries *functions.Set // with a machine of its own; nil until its first use

	count, textBytes, libraryBytes, evicted atomic.Int64 // for AddStats
}

// Script is a text that was compiled once without an error, or a function of a library.
type Script struct {
	Name     string // the SHA-1 of the text in hexadecimal, or the name of the function
	Function bool
	Flags    Flags
	Brief    bool // it cannot take long, see isBrief
	Strays   bool // the host sets it: the script has needed more shards than those of KEYS

	text  string
	chunk *lua.Chunk    // nil after dropChunks
	place *list.Element // in Runtime.recent, or nil after SCRIPT LOAD
}

// Init must be called before the first use.
func (rt *Runtime) Init(host Host, version redisversion.Version) { rt.host, rt.version = host, version }

// Machine returns the machine that runs sc.
func (rt *Runtime) Machine(sc *Script) *lua.Machine {
	if sc.Function {
		return rt.libraries.Machine()
	}
	return rt.machine
}

// Run runs a script that ByText, BySHA or Function has just returned, and writes its reply.
func (rt *Runtime) Run(sc *Script, keys, argv [][]byte, out *resp.Writer) error {
	rt.stage.Store(scriptReads)
	err := rt.Machine(sc).Run(sc.chunk, keys, argv, out)
	rt.stage.Store(noScript)
	return err
}

// Crashed discards the machine of sc, whose state is unknown after a bug in it.
func (rt *Runtime) Crashed(sc *Script) {
	if sc.Function {
		rt.stopLibraries()
	} else {
		rt.stopMachine()
	}
}

// startMachine makes sure that there is a machine with this limit.
func (rt *Runtime) startMachine(memoryBytes int64) {
	if rt.machine != nil && rt.memoryBytes != memoryBytes {
		rt.stopMachine()
	}
	if rt.machine == nil {
		limits := lua.DefaultLimits
		limits.MemoryBytes, limits.RedisVersion = int(memoryBytes), rt.version
		rt.machine, rt.memoryBytes = lua.New(rt.host, limits), memoryBytes
	}
}

// stopMachine ends the machine. The next one compiles the scripts again.
func (rt *Runtime) stopMachine() {
	rt.machine = nil
	rt.dropChunks()
}

// AddStats fills in what the runtime keeps.
func (rt *Runtime) AddStats(st *command.ScriptStats) {
	st.Count, st.TextBytes, st.LibraryBytes = rt.count.Load(), rt.textBytes.Load(), rt.libraryBytes.Load()
	st.Evicted = rt.evicted.Load()
}

// ResetStats is for CONFIG RESETSTAT.
func (rt *Runtime) ResetStats() { rt.evicted.Store(0) }
