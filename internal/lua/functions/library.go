// Package functions turns the texts of libraries into functions that can run.
//
// The store has the texts, and is the only truth. A Set is a cache of them in a machine of Lua: it
// can be discarded at any time between two calls, and then only the local variables of the libraries
// begin again. So recovery and replication never run Lua.
package functions

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/redisversion"
	"github.com/hapaxkv/hapax/internal/lua"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/shard"
)

// Library is a text that has run.
type Library struct {
	Stored    *shard.Library
	functions lua.Registry // empty if the text has failed
}

// Functions returns the functions in the order of their names.
func (l *Library) Functions() []*lua.Registered {
	return slices.SortedFunc(maps.Values(l.functions), func(a, b *lua.Registered) int { return strings.Compare(a.Name, b.Name) })
}

// Refusal is an error reply that says what is wrong with a library.
type Refusal string

func (r Refusal) Error() string { return string(r) }

const (
	errMetadata = Refusal("ERR Invalid library metadata")
	errTimeout  = Refusal("ERR Error registering functions: ERR FUNCTION LOAD timeout")
	errTooLarge = Refusal("ERR the libraries need more memory than script-max-memory")
)

// NameIn returns the name in the first line of a library: "#!lua name=mylib".
func NameIn(code string) (name string, err error) {
	if !strings.HasPrefix(code, "#!") {
		return "", Refusal("ERR Missing library metadata")
	}
	const mostLineBytes = 64 << 10
	line, _, complete := strings.Cut(code[:min(len(code), mostLineBytes)], "\n")
	words, ok := resp.Words(line)
	if !complete || !ok {
		return "", errMetadata
	}
	for i, word := range words[1:] {
		option, value, ok := strings.Cut(word, "=")
		if !ok || !strings.EqualFold(option, "name") {
			return "", Refusal("ERR Invalid metadata value given: " + word)
		}
		if name = value; i > 0 {
			return "", Refusal("ERR Invalid metadata value, name argument was given multiple times")
		}
	}
	switch engine := words[0][len("#!"):]; {
	case len(words) == 1:
		return "", Refusal("ERR Library name was not given")
	case !lua.IsName(name):
		return "", Refusal(lua.ErrName.Text)
	case !strings.EqualFold(engine, "lua"):
		return "", Refusal("ERR Engine '" + engine + "' not found")
	}
	return name, nil
}

// run runs the text of a library. others are the libraries that have run and are not in s yet.
func (s *Set) run(code string, others []*Library) (lua.Registry, error) {
	functions := lua.Registry{}
	err := s.machine.Load(code, functions)
	late := s.host.endLimit()
	if err == nil && s.machine.KeptBytes() > s.limits.MemoryBytes {
		err = s.measure(append(slices.Clip(others), &Library{functions: functions}))
	}
	var mistake *lua.Error
	switch {
	case late:
		return nil, errTimeout
	case errors.Is(err, lua.ErrKilled):
		return nil, err
	case errors.Is(err, lua.ErrKeepsTooMuch):
		return nil, errTooLarge
	case errors.As(err, &mistake) && mistake.Syntax:
		return nil, Refusal("ERR Error compiling function: " + mistake.Text)
	case mistake != nil:
		return nil, Refusal("ERR Error registering functions: " + mistake.Text)
	case err == nil && len(functions) == 0:
		return nil, Refusal("ERR No functions registered")
	}
	return functions, err
}

// Examine runs a library without a server, and returns it as a store keeps it.
func Examine(code string) (*shard.Library, error) {
	s := NewSet(new(nobody), lua.DefaultLimits.MemoryBytes, redisversion.Default)
	c := s.NewChange(Append)
	if err := c.Add(code); err != nil {
		return nil, err
	}
	return c.added[0].Stored, nil
}

// Loading is what a library does while it loads that another server may not survive.
type Loading struct {
	Logs     bool // it calls redis.log
	Recurses bool // its calls may nest deeper than the 16,000 levels of Lua's own interpreter
}

// Observe runs a stored library without a server.
func Observe(code string) Loading {
	host, limits := new(nobody), lua.DefaultLimits
	limits.MemoryBytes += lua.CompiledBytes(len(code))
	limits.Depth = 2 * 16_000 // a call costs at least two units
	err := lua.NewForLibraries(host, limits).Load(code, lua.Registry{})
	return Loading{Logs: host.logged, Recurses: err != nil && strings.Contains(err.Error(), "stack overflow")}
}
