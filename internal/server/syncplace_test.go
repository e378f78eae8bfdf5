package server

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/transport"
)

// slowDisk makes each sync of the log take this long.
func (l *lab) slowDisk(d time.Duration) {
	l.fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: "wal", Sticky: true, Before: func() { time.Sleep(d) }})
}

func (l *lab) syncPlace() string { return (*l.srv.transport.Load()).SyncPlace() }

// With auto, the place follows the measured latency in both directions.
func TestAutoPlaceFollowsTheDisk(t *testing.T) {
	if !transport.Available {
		t.Skip("needs the epoll loop")
	}
	t.Parallel()
	l := serve(t, variant{"epoll", 1}, tuned(func(t *session.Tunables) { t.SyncPlace, t.SyncThresholdMicro = "auto", 1<<40 }))
	p := l.dial()
	write := func() string {
		require.Equal(t, "+OK", p.do("SET", "a", "1"))
		return l.syncPlace()
	}
	require.Equal(t, "loop", write())
	l.srv.Retune(session.Tunables{SyncPlace: "auto", SyncThresholdMicro: 1}) // every disk is slower than this
	eventually(t, "syncer", func() bool { return write() == "syncer" })
	require.Contains(t, p.do("INFO", "hapax"), "syncer")
	l.srv.Retune(session.Tunables{SyncPlace: "auto", SyncThresholdMicro: 1 << 40})
	eventually(t, "loop", func() bool { return write() == "loop" })
}

// On a disk a little slower than the threshold, the place depends on the clients. With
// writers only, the loop syncs. With readers too, the syncer does.
func TestAutoPlaceFollowsTheClients(t *testing.T) {
	if !transport.Available {
		t.Skip("needs the epoll loop")
	}
	t.Parallel()
	const thresholdMicro, syncMilli = 10_000, 15 // a sync of 40 ms or more would always run on the syncer
	l := serve(t, variant{"epoll", 1}, tuned(func(t *session.Tunables) {
		t.SyncPlace, t.SyncThresholdMicro = "auto", thresholdMicro
	}), func(s *setup) { s.realTime = false })
	l.fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: "wal", Sticky: true, Before: func() {
		l.clock.AdvanceMilli(syncMilli)
		time.Sleep(5 * time.Millisecond) // clients send meanwhile
	}})
	var done repeaters
	defer done.end()
	for _, key := range []string{"a", "b", "c"} {
		done.repeat(l.dial(), "SET", key, "1")
	}
	eventually(t, "the disk is known", func() bool { return l.eng.Log().SyncLatencyMicro() > thresholdMicro*5/4 })
	at := l.eng.Log().Stats().Syncs
	eventually(t, "many commits later", func() bool { return l.eng.Log().Stats().Syncs > at+50 })
	require.Equal(t, "loop", l.syncPlace(), "writers wait for the commit anyway")

	var readers repeaters
	for range 3 {
		readers.repeat(l.dial(), "GET", "x")
	}
	eventually(t, "readers are not to be stalled", func() bool { return l.syncPlace() == "syncer" })
	at = l.eng.Log().Stats().Syncs
	eventually(t, "many commits later", func() bool { return l.eng.Log().Stats().Syncs > at+50 })
	require.Equal(t, "syncer", l.syncPlace(), "they are still there")
	readers.end()
	eventually(t, "writers alone again", func() bool { return l.syncPlace() == "loop" })
}

// repeaters are clients that repeat a command until they are stopped.
type repeaters struct {
	all  sync.WaitGroup
	over atomic.Bool
}

func (r *repeaters) repeat(p *peer, args ...string) {
	r.all.Go(func() {
		for !r.over.Load() {
			p.do(args...)
		}
	})
}

func (r *repeaters) end() {
	r.over.Store(true)
	r.all.Wait()
}

// All requests that arrive during a sync share the next one, wherever it runs.
func TestOneSyncPerRound(t *testing.T) {
	if !transport.Available {
		t.Skip("needs the epoll loop")
	}
	stopTime(t)
	for _, place := range []string{"loop", "syncer"} {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			l := serve(t, variant{"epoll", 1}, tuned(func(t *session.Tunables) { t.SyncPlace = place }))
			peers := make([]*peer, 20)
			for i := range peers {
				peers[i] = l.dial()
				require.Equal(t, "+PONG", peers[i].do("PING"))
			}
			before := l.eng.Log().Stats()
			entered, release := l.slowSync()
			peers[0].send(wire("SET", "a", "1"))
			<-entered
			for _, p := range peers[1:] { // these requests are in the sockets now, or even appended
				p.send(wire("SET", "a", "2") + wire("SET", "b", "3") + wire("IDEM", "c", "BEGIN", "fp", "me", "60000"))
			}
			if place == "syncer" {
				eventually(t, "all wait", func() bool { return (*l.srv.transport.Load()).Parked() == int64(len(peers)) })
			}
			release()
			peers[0].expect("+OK\r\n")
			for _, p := range peers[1:] {
				p.expect("+OK\r\n+OK\r\n")
				require.Contains(t, p.reply(), "[")
			}
			after := l.eng.Log().Stats()
			require.EqualValues(t, 2, after.Syncs-before.Syncs)
			require.EqualValues(t, 2, after.Frames-before.Frames)
		})
	}
}
