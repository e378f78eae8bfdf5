package scripts

import (
	"crypto/sha1"
	"encoding/hex"
	"strings"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/lua"
)

// Of the scripts that came by EVAL, the server keeps those used last. Redis does so from 7.4 on.
const (
	recentScripts     = 500
	recentScriptBytes = 64 << 20
)

const (
	errNoScript      = command.Error("NOSCRIPT No matching script. Please use EVAL.")
	scriptSourceName = "user_script" // as errors call it
)

// ByText returns the script with this text, ready to run. It compiles and keeps a new one.
func (rt *Runtime) ByText(text []byte, memoryBytes int64) (*Script, error) {
	rt.startMachine(memoryBytes)
	if sc := rt.byText[string(text)]; sc != nil {
		return sc, rt.ready(sc)
	}
	if int64(lua.CompiledBytes(len(text))) > rt.memoryBytes { // before it is hashed and copied
		return nil, command.Error("ERR the script is too long to be compiled within script-max-memory")
	}
	sum := sha1.Sum(text)
	sc := &Script{Name: hex.EncodeToString(sum[:]), text: string(text)}
	var err error
	if sc.Flags, err = ParseShebang(sc.text); err != nil {
		return nil, err
	}
	if err := rt.ready(sc); err != nil {
		return nil, err
	}
	sc.Brief = isBrief(sc.chunk)
	if rt.bySHA == nil {
		rt.bySHA, rt.byText = map[string]*Script{}, map[string]*Script{}
	}
	rt.bySHA[sc.Name], rt.byText[sc.text] = sc, sc
	rt.textBytes.Add(int64(len(sc.text)))
	sc.place = rt.recent.PushFront(sc)
	rt.recentBytes += len(sc.text)
	for rt.recent.Len() > recentScripts || rt.recentBytes > recentScriptBytes && rt.recent.Len() > 1 {
		oldest := rt.recent.Back().Value.(*Script)
		rt.keep(oldest)
		delete(rt.bySHA, oldest.Name)
		delete(rt.byText, oldest.text)
		rt.textBytes.Add(-int64(len(oldest.text)))
		rt.evicted.Add(1)
	}
	rt.count.Store(int64(len(rt.bySHA)))
	return sc, nil
}

// Load is ByText for SCRIPT LOAD, whose scripts stay until Flush.
func (rt *Runtime) Load(text []byte, memoryBytes int64) (sha string, err error) {
	sc, err := rt.ByText(text, memoryBytes)
	if err != nil {
		return "", err
	}
	rt.keep(sc)
	return sc.Name, nil
}

// BySHA returns the script with this SHA-1 in hexadecimal, ready to run.
func (rt *Runtime) BySHA(sha []byte, memoryBytes int64) (*Script, error) {
	rt.startMachine(memoryBytes)
	sc := rt.Find(sha)
	if sc == nil {
		return nil, errNoScript
	}
	return sc, rt.ready(sc)
}

// Find returns the script with this SHA-1, or nil. It compiles nothing, so the script may not be ready to run.
func (rt *Runtime) Find(sha []byte) *Script {
	if sc := rt.bySHA[string(sha)]; sc != nil {
		return sc
	}
	return rt.bySHA[strings.ToLower(string(sha))]
}

// keep removes a script from the list of those that are forgotten when others come.
func (rt *Runtime) keep(sc *Script) {
	if sc.place != nil {
		rt.recent.Remove(sc.place)
		rt.recentBytes -= len(sc.text)
		sc.place = nil
	}
}

// ready compiles a script if the machine does not have it.
func (rt *Runtime) ready(sc *Script) (err error) {
	if sc.place != nil {
		rt.recent.MoveToFront(sc.place)
	}
	if sc.chunk != nil {
		return nil
	}
	bytes := lua.CompiledBytes(len(sc.text))
	if int64(rt.chunkBytes+bytes) > rt.memoryBytes { // chunks are much larger than what clients have sent (I12)
		rt.dropChunks()
	}
	rt.chunkBytes += bytes
	rt.host.Compiled(bytes) // its syntax tree
	if sc.chunk, err = rt.machine.CompileWithPauses(scriptSourceName, sc.text, rt.host.PauseCompiler); err != nil {
		return command.Error("ERR Error compiling script (new function): " + err.Error())
	}
	return nil
}

// dropChunks frees the compiled scripts. Each is compiled again at its next use.
func (rt *Runtime) dropChunks() {
	rt.chunkBytes = 0
	for _, sc := range rt.bySHA {
		sc.chunk = nil
	}
}

// Flush forgets all scripts, but not the libraries.
func (rt *Runtime) Flush() {
	rt.stopMachine()
	clear(rt.bySHA)
	clear(rt.byText)
	rt.recent.Init()
	rt.recentBytes = 0
	rt.count.Store(0)
	rt.textBytes.Store(0)
}
