package functions

import (
	"errors"
	"maps"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/redisversion"
	"github.com/hapaxkv/hapax/internal/lua"
	"github.com/hapaxkv/hapax/internal/shard"
)

// Set is the libraries of a store in one machine. It is not safe for concurrent use. After a
// *lua.Crash it must not be used.
type Set struct {
	host      timedHost
	limits    lua.Limits
	machine   *lua.Machine
	libraries map[string]*Library
	functions lua.Registry // of all libraries
	version   uint64       // of the store's libraries, when the set had all of them
	called    bool         // a function may have run in this machine
}

// NewSet returns an empty set. memoryBytes limits each run, and what all libraries keep between runs.
func NewSet(host lua.Host, memoryBytes int, version redisversion.Version) *Set {
	s := &Set{host: timedHost{Host: host}, limits: lua.DefaultLimits}
	s.limits.MemoryBytes, s.limits.RedisVersion = memoryBytes, version
	s.start()
	return s
}

func (s *Set) start() {
	s.machine = lua.NewForLibraries(&s.host, s.limits)
	s.libraries, s.functions, s.version, s.called = map[string]*Library{}, lua.Registry{}, 0, false
}

// MemoryBytes returns the limit that NewSet got.
func (s *Set) MemoryBytes() int { return s.limits.MemoryBytes }

// Machine runs the functions. Update may replace it.
func (s *Set) Machine() *lua.Machine { return s.machine }

// Library returns the library with this name, or nil.
func (s *Set) Library(name string) *Library { return s.libraries[name] }

// Function returns the function with this name in any case, or nil.
func (s *Set) Function(name []byte) *lua.Registered {
	s.called = true
	if f := s.functions[string(name)]; f != nil {
		return f
	}
	return s.functions[strings.ToLower(string(name))]
}

// Update makes the set equal to the stored libraries, and keeps it within its memory (I12). Call it
// before each use. If the host ends it, the next call goes on with the libraries that are missing.
func (s *Set) Update(stored *shard.Libraries) error {
	if s.machine.ShouldMeasure() {
		s.Prune(stored)
		if err := s.measure(nil); err != nil {
			// Also if the host has ended the run: on a replica, it would end each later one too.
			if s.startAgain(err); !errors.Is(err, lua.ErrKeepsTooMuch) {
				return err
			}
		}
	}
	if s.version == stored.Version() {
		return nil
	}
	s.Prune(stored)
	for _, l := range stored.All() {
		if s.libraries[l.Name] != nil {
			continue
		}
		functions, err := s.run(l.Code, nil)
		switch _, refused := err.(Refusal); {
		case err == errTooLarge && s.called: // the leader had room for it
			s.startAgain(lua.ErrKeepsTooMuch)
			return s.Update(stored)
		case refused:
			s.warn("The library " + l.Name + " is stored, but its functions cannot run: " + err.Error() + ". Raise script-max-memory.")
		case err != nil:
			return err
		}
		s.add(&Library{l, functions})
	}
	s.version = stored.Version()
	return nil
}

// Prune drops the libraries that were removed or replaced in the store.
func (s *Set) Prune(stored *shard.Libraries) {
	for name, l := range s.libraries {
		if stored.Named(name) == l.Stored {
			continue
		}
		delete(s.libraries, name)
		for key := range l.functions {
			delete(s.functions, key)
		}
	}
}

func (s *Set) add(l *Library) {
	s.libraries[l.Stored.Name] = l
	maps.Copy(s.functions, l.functions)
}

func (s *Set) startAgain(why error) {
	s.warn("All libraries of functions are loaded again, and lose their local variables: " + why.Error() +
		". Keep less in these variables, or raise script-max-memory.")
	s.start()
}

func (s *Set) warn(text string) {
	const warning = 3
	s.host.Log(warning, text)
}

// measure finds how much the set keeps together with others.
func (s *Set) measure(others []*Library) error {
	var all []lua.Registry
	for _, l := range s.libraries {
		all = append(all, l.functions)
	}
	for _, l := range others {
		all = append(all, l.functions)
	}
	return s.machine.Measure(all)
}
