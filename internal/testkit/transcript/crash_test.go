package transcript

import (
	"fmt"
	"hash/fnv"
)

// seedOf returns a different seed for each run, but the same one every time.
func seedOf(name string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(name))
	return h.Sum64()
}

// crash cuts the power and starts the server again. The state must be the same.
func (m *memory) crash(seed uint64) error {
	fs := m.fs.Crash(seed)
	before := m.dump(m.eng)
	if err := m.restart(fs); err != nil {
		return err
	}
	err := sameState(before, m.dump(m.eng))
	if err == nil {
		err = m.eng.Store.Check()
	}
	if err != nil {
		return fmt.Errorf("after a crash with seed %d: %w", seed, err)
	}
	return nil
}
