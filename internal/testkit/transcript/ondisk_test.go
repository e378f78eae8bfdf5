package transcript

import (
	"errors"
	"flag"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// TestOnDisk runs the scripts with a checkpoint after every step that leaves a record in memory. So each command
// finds every completed record on disk, and no reply may show it. The second run also cuts the power after each step.
func TestOnDisk(t *testing.T) {
	testsize.Slow(t)
	var reads atomic.Int64
	t.Run("all", func(t *testing.T) {
		forEachScript(t, func(t *testing.T, s *Script) {
			o := localOptions{shards: 4, role: s.Role, onDisk: true}
			skipUnfit(t, s, &o)
			target := startMemory(t, o)
			r := Runner{Target: target, Proto: protoOf(s), Between: target.moveRecords}
			require.NoError(t, r.Run(s))
			require.NoError(t, target.checkReplay())
			reads.Add(target.eng.ResultStatus().Reads)
			if s.NoCrash != "" || target.eng.ResultStatus().Files == 0 {
				return
			}
			target = startMemory(t, o)
			seed := seedOf(t.Name())
			r = Runner{Target: target, Proto: protoOf(s), Crash: func() error {
				seed++
				return errors.Join(target.moveRecords(), target.crash(seed))
			}}
			require.NoError(t, r.Run(s))
		})
	})
	if !strings.Contains(flag.Lookup("test.run").Value.String(), "/") {
		require.Greater(t, reads.Load(), int64(100), "the records were not on disk")
	}
}

func (m *memory) moveRecords() error {
	if m.eng.Store.Memory().Records > m.eng.ResultStatus().Records {
		m.finishSnapshot()
	}
	return nil
}
