package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/server"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

const (
	linearClients = 6
	linearRounds  = 3   // each round ends with a crash
	linearReplies = 650 // replies in a round before the crash
)

// lab is a real server on sockets, with files in memory.
type lab struct {
	t    *testing.T
	mem  *vfstest.Mem
	eng  *engine.Engine
	srv  *server.Server
	stop context.CancelFunc
	done chan error
}

func serve(t *testing.T, mem *vfstest.Mem, backend string, loops int, policy journal.Policy) *lab {
	t.Helper()
	l := &lab{t: t, mem: mem, done: make(chan error, 1)}
	var err error
	l.eng, err = engine.Open(engine.Options{
		FS: mem, Dir: dataDir, Log: true, SegmentBytes: 64 << 10, Policy: policy, DirectIO: true,
		Shards: 4, Databases: databases, Clock: clock.New(clock.System(), nil), Results: engine.ResultOptions{OnDisk: true},
		LoadWorkers: runtime.GOMAXPROCS(0),
	})
	require.NoError(t, err)
	require.NoError(t, l.eng.Recover())
	l.srv, err = server.New(server.Options{
		Binds: []string{"127.0.0.1"}, Backend: backend, IOLoops: loops,
		Tunables: session.Tunables{Fsync: policy},
	}, l.eng)
	require.NoError(t, err)
	require.NoError(t, l.srv.Listen())
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	go func() { l.done <- l.srv.Serve(ctx) }()
	return l
}

func (l *lab) close() {
	l.stop()
	require.NoError(l.t, <-l.done)
	require.NoError(l.t, l.eng.Close())
}

func TestLinearizable(t *testing.T) {
	variants := []linearVariant{{"goroutine", 1}}
	if runtime.GOOS == "linux" {
		variants = append(variants, linearVariant{"epoll", 1}, linearVariant{"epoll", 4})
	}
	checkLinearizable(t, variants)
}

// It is not parallel, because the processors are those of the whole process.
func TestLinearizableOnALargeHost(t *testing.T) {
	usual := runtime.GOMAXPROCS(64)
	t.Cleanup(func() { runtime.GOMAXPROCS(usual) })
	variants := []linearVariant{{"goroutine", 1}}
	if runtime.GOOS == "linux" {
		variants = append(variants, linearVariant{"epoll", 1}, linearVariant{"epoll", 16})
	}
	checkLinearizable(t, variants)
}

type linearVariant struct {
	backend string
	loops   int
}

func checkLinearizable(t *testing.T, variants []linearVariant) {
	for _, v := range variants {
		t.Run(fmt.Sprintf("%s-%d", v.backend, v.loops), func(t *testing.T) {
			t.Parallel()
			r := NewRecorder()
			mem := vfstest.NewMem()
			mem.DirectBlockBytes = directBlockBytes
			for round := range linearRounds {
				mem = crashUnderLoad(t, r, mem, v.backend, v.loops, round)
			}
			readAll(t, r, mem)
			require.Positive(t, r.diskReads, "no record was on disk")
			require.True(t, r.Linearizable(), "no order explains what %d clients saw", linearClients)
		})
	}
}

// crashUnderLoad runs clients and snapshots until there are enough replies. It returns the disk
// after a crash at that moment.
func crashUnderLoad(t *testing.T, r *Recorder, mem *vfstest.Mem, backend string, loops, round int) *vfstest.Mem {
	l := serve(t, mem, backend, loops, journal.Always)
	r.enough, r.want = make(chan struct{}), r.replies.Load()+linearReplies
	var all sync.WaitGroup
	for id := range linearClients {
		all.Go(func() {
			l.client(r, id, uint64(round))
		})
	}
	l.eng.Snapshots.OnEnd(func() { _, _ = l.eng.Snapshots.Start(causeFor(true, l.eng)) }) // until the engine is closed
	_, err := l.eng.Snapshots.Start(cause.Growth)
	require.NoError(t, err)
	<-r.enough
	before := r.now()
	disk := mem.Kill()
	after := r.now()
	if round%2 == 1 {
		disk = disk.Crash(uint64(round))
		total.powerCuts.Add(1)
	} else {
		total.kills.Add(1)
	}
	r.diskReads += l.eng.ResultStatus().Reads
	l.close()
	all.Wait()
	r.cutAt(before, after)
	return disk
}

// client runs a client until the server closes the connection.
func (l *lab) client(r *Recorder, id int, seed uint64) {
	c, err := net.Dial("tcp", l.srv.Addrs()[0].String())
	if err != nil {
		l.t.Errorf("dial: %v", err)
		return
	}
	defer c.Close()
	r.Client(c, id, rand.New(rand.NewPCG(seed, uint64(id))))
}

// cutAt changes the history as if the server had stopped between before and after. Later
// replies never came, and later requests were never sent.
func (r *Recorder) cutAt(before, after int64) {
	kept := r.history[:0]
	for _, o := range r.history {
		if o.from > after {
			continue
		}
		if o.till > before {
			o.reply, o.till = untold(o), endless
		}
		kept = append(kept, o)
	}
	r.history = kept
}

// untold returns what remains of a lost reply. For a claim this includes the token, because the
// claim may have been made.
func untold(o operation) string {
	reply := strings.TrimPrefix(o.reply, untoldMark) // it may be marked in an earlier round already
	if _, _, ok := claimReply(reply); ok && o.args[0] == "DEDUP" {
		return untoldMark + reply
	}
	return ""
}

// readAll adds a read of every key at the end of the test.
func readAll(t *testing.T, r *Recorder, mem *vfstest.Mem) {
	l := serve(t, mem, "goroutine", 1, journal.Always)
	defer l.close()
	c, err := net.Dial("tcp", l.srv.Addrs()[0].String())
	require.NoError(t, err)
	defer c.Close()
	require.True(t, r.ReadAll(c))
	total.run.Add(r.replies.Load())
	total.acknowledged.Add(r.replies.Load())
}

// This proves that the test can fail. With appendfsync no, a power cut loses acknowledged
// writes. Then no order explains the replies.
func TestPowerCutWithoutSyncIsSeen(t *testing.T) {
	t.Parallel()
	r := NewRecorder()
	r.enough, r.want = make(chan struct{}), linearReplies
	l := serve(t, vfstest.NewMem(), "goroutine", 1, journal.Never)
	var all sync.WaitGroup
	for id := range linearClients {
		all.Go(func() { l.client(r, id, 7) })
	}
	<-r.enough
	before := r.now()
	disk := l.mem.Kill()
	after := r.now()
	l.close()
	all.Wait()
	r.cutAt(before, after)
	for seed := range uint64(20) {
		one := &Recorder{start: r.start, tokens: map[string]string{}, history: append([]operation(nil), r.history...)}
		readAll(t, one, disk.Crash(seed))
		if !one.Linearizable() {
			return
		}
	}
	t.Fatal("20 power cuts without a sync lost nothing that was seen")
}
