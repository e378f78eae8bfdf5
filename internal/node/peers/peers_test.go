package peers

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// node is one node of a test. What it receives and logs is in channels, so that tests can wait.
type node struct {
	*Peers
	id    uint64
	addr  string
	got   chan *raftpb.Message
	lines chan string
}

// start starts a node on a free port, or on addr. change may set its options.
func start(t testing.TB, id uint64, addr string, change func(o *Options)) *node {
	n := &node{id: id, got: make(chan *raftpb.Message, 10000), lines: make(chan string, 10000)}
	log := func(format string, args ...any) { n.lines <- fmt.Sprintf(format, args...) }
	o := Options{
		Self:   func() Hello { return Hello{Node: id} },
		Answer: func(q Hello) Hello { return Hello{Node: id, Payload: q.Payload} },
		Receive: func(msgs []*raftpb.Message) {
			for _, m := range msgs {
				n.got <- m
			}
		},
		Snapshot: func(name string) (vfs.File, error) { return nil, fmt.Errorf("no %s here", name) },
		Timeout:  time.Minute, // a slow machine must not look like a hung node
		Logf:     log, Warnf: log,
	}
	if change != nil {
		change(&o)
	}
	if addr == "" {
		addr = "127.0.0.1:" + testserver.FreePort(t) // a test may start the node again there
	}
	var err error
	n.Peers, err = New(o, addr)
	require.NoError(t, err)
	n.addr = n.Addrs()[0].String()
	t.Cleanup(func() { n.Close() })
	return n
}

// connected makes nodes members of one cluster, and returns when all are connected.
func connected(t testing.TB, nodes ...*node) {
	members := map[uint64]string{}
	for _, n := range nodes {
		members[n.id] = n.addr
	}
	for _, n := range nodes {
		n.SetMembers(members)
	}
	for _, n := range nodes {
		for _, other := range nodes {
			if other != n {
				n.reaches(other.id)
			}
		}
	}
}

// reaches waits until n has both connections to the member id.
func (n *node) reaches(id uint64) {
	to := (*n.members.Load())[id]
	for to.entries.Load() == nil || to.urgent.Load() == nil {
		time.Sleep(time.Millisecond)
	}
}

// logs waits for a line that contains text.
func (n *node) logs(text string) {
	for !strings.Contains(<-n.lines, text) {
	}
}

func entry(from, to, index uint64, data string) *raftpb.Message {
	return &raftpb.Message{
		Type: raftpb.MessageType_MsgApp.Enum(), From: &from, To: &to, Term: proto.Uint64(7), Index: &index,
		Entries: []*raftpb.Entry{{Term: proto.Uint64(7), Index: new(index + 1), Data: []byte(data)}},
	}
}

func heartbeat(from, to uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MessageType_MsgHeartbeat.Enum(), From: &from, To: &to, Term: proto.Uint64(7)}
}

func TestMessagesArriveInOrder(t *testing.T) {
	t.Parallel()
	a, b, c := start(t, 1, "", nil), start(t, 2, "", nil), start(t, 3, "", nil)
	connected(t, a, b, c)
	const rounds = 500
	var all sync.WaitGroup
	for _, n := range []*node{a, b, c} {
		all.Go(func() {
			for i := range uint64(rounds) {
				n.Send([]*raftpb.Message{entry(n.id, n.id%3+1, i, "x"), entry(n.id, (n.id+1)%3+1, i, "x")})
			}
		})
	}
	all.Wait()
	for _, n := range []*node{a, b, c} {
		next := map[uint64]uint64{}
		for range 2 * rounds {
			m := <-n.got
			require.Equal(t, n.id, m.GetTo())
			require.True(t, proto.Equal(entry(m.GetFrom(), n.id, next[m.GetFrom()], "x"), m), "%v", m)
			next[m.GetFrom()]++
		}
	}
}

// While a node is busy with an entry, others can go on: Send returns, heartbeats arrive, and what
// waits is limited. Later the node gets what was not dropped, and no message in part.
func TestBusyNode(t *testing.T) { withAndWithoutTLS(t, busyNode) }

func busyNode(t *testing.T, secure func(o *Options)) {
	for _, size := range []int{10_000, lendBytes} { // copied, and sent from where it is
		busy := make(chan struct{})
		a := start(t, 1, "", secure)
		b := start(t, 2, "", func(o *Options) {
			secure(o)
			receive := o.Receive
			o.Receive = func(msgs []*raftpb.Message) {
				if msgs[0].GetType() == raftpb.MessageType_MsgApp {
					<-busy
				}
				receive(msgs)
			}
		})
		connected(t, a, b)
		data := strings.Repeat("x", size)
		s := (*a.members.Load())[2].entries.Load()
		sent := uint64(0)
		for ; waiting(s) < maxUnsentBytes; sent++ {
			a.Send([]*raftpb.Message{entry(1, 2, sent, data)})
		}
		for range 10 {
			a.Send([]*raftpb.Message{entry(1, 2, sent, data), heartbeat(1, 2)})
			require.True(t, proto.Equal(heartbeat(1, 2), <-b.got))
		}
		require.Less(t, waiting(s), maxUnsentBytes+2*size)
		close(busy)
		for i := range sent {
			require.True(t, proto.Equal(entry(1, 2, i, data), <-b.got), "entry %d", i)
		}
		later := entry(1, 2, sent+1, "later")
		a.Send([]*raftpb.Message{later})
		m := <-b.got
		for m.GetIndex() == sent { // the system took a little more, so not all ten were dropped
			require.True(t, proto.Equal(entry(1, 2, sent, data), m))
			m = <-b.got
		}
		require.True(t, proto.Equal(later, m))
	}
}

func waiting(s *stream) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unsent.size()
}

func TestNodeThatRestartsIsReachedAgain(t *testing.T) {
	t.Parallel()
	a, b := start(t, 1, "", nil), start(t, 2, "", nil)
	connected(t, a, b)
	require.NoError(t, b.Close())
	a.logs("cannot be reached")
	a.Send([]*raftpb.Message{entry(1, 2, 0, "lost"), heartbeat(1, 2)})
	b = start(t, 2, b.addr, nil)
	a.logs("is connected")
	a.reaches(2)
	a.Send([]*raftpb.Message{entry(1, 2, 1, "x")})
	require.Equal(t, uint64(1), (<-b.got).GetIndex())
}

// Messages never go to another node that has the address of a member now.
func TestAddressOfAnotherNode(t *testing.T) {
	t.Parallel()
	cluster := func(id uint64) func(o *Options) {
		return func(o *Options) {
			self := o.Self()
			self.Cluster = id
			o.Self = func() Hello { return self }
		}
	}
	a, b, c := start(t, 1, "", cluster(5)), start(t, 2, "", cluster(5)), start(t, 3, "", cluster(6))
	a.SetMembers(map[uint64]string{1: a.addr, 4: b.addr})
	a.logs("another node has this address now")
	a.SetMembers(map[uint64]string{1: a.addr, 3: c.addr})
	a.logs("belongs to another cluster")
	a.SetMembers(map[uint64]string{1: a.addr, 2: b.addr})
	a.reaches(2)
	a.Send([]*raftpb.Message{heartbeat(1, 4), heartbeat(1, 3), heartbeat(1, 2)})
	require.Equal(t, uint64(2), (<-b.got).GetTo())
	require.Empty(t, c.got)
}

func TestNoLinkOpensToANodeThatIsTooOld(t *testing.T) {
	t.Parallel()
	today := func(o *Options) {
		self := o.Self()
		self.KnowsGroups = true
		o.Self = func() Hello { return self }
	}
	a, old := start(t, 1, "", today), start(t, 2, "", nil)
	a.SetMembers(map[uint64]string{1: a.addr, 2: old.addr})
	require.Contains(t, <-a.lines, "upgrade all nodes to v0.14 first")
	require.Nil(t, (*a.members.Load())[2].entries.Load())

	require.NoError(t, old.Close())
	start(t, 2, old.addr, today)
	a.reaches(2)
}

// A node that restarts answers before it has read its id.
func TestStartingNodeIsNotAnotherNode(t *testing.T) {
	t.Parallel()
	a, b := start(t, 1, "", nil), start(t, 99, "", nil)
	a.SetMembers(map[uint64]string{1: a.addr, 2: b.addr})
	a.logs("it is still starting")
}

// silent returns the address of a node with this id that accepts each connection, and then never
// reads. The channel gets these connections.
func silent(t *testing.T, id uint64) (addr string, conns <-chan net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	accepted := make(chan net.Conn, 1000)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if purpose, _ := welcome(conn, ""); purpose == forMessages {
				_ = writeNote(conn, Hello{Node: id})
			}
			accepted <- conn
		}
	}()
	return l.Addr().String(), accepted
}

// A connection on which no byte moves is given up, so a hung node is reached again when it works.
func TestHungNode(t *testing.T) {
	t.Parallel()
	a := start(t, 1, "", func(o *Options) { o.Timeout = time.Second })
	addr, conns := silent(t, 2)
	a.SetMembers(map[uint64]string{2: addr})
	a.reaches(2)
	first, second := <-conns, <-conns
	a.Send([]*raftpb.Message{entry(1, 2, 0, strings.Repeat("x", 16<<20))})
	(<-conns).Close()
	first.Close()
	second.Close()
}

// A node that stops in the middle of a message loses its connection, like a stranger who says
// nothing. Between messages a node may be silent.
func TestHalfAMessage(t *testing.T) {
	t.Parallel()
	b := start(t, 2, "", func(o *Options) { o.Timeout = 300 * time.Millisecond })
	idle, half := b.opened(t, forMessages), b.opened(t, forMessages)
	stranger, err := net.Dial("tcp", b.addr)
	require.NoError(t, err)
	defer stranger.Close()
	var out batch
	out.add(heartbeat(1, 2))
	_, err = half.Write(out.bytes[:len(out.bytes)-1])
	require.NoError(t, err)
	for _, conn := range []net.Conn{half, stranger} {
		_, err = io.ReadAll(conn)
		require.NoError(t, err, "closed")
	}
	_, err = idle.Write(out.bytes)
	require.NoError(t, err)
	require.True(t, proto.Equal(heartbeat(1, 2), <-b.got))
}

// Strangers never take more than a fixed number of files.
func TestConnectionsAreLimited(t *testing.T) {
	t.Parallel()
	a, b := start(t, 1, "", nil), start(t, 2, "", nil)
	var last net.Conn
	for range maxIncoming {
		var err error
		last, err = net.Dial("tcp", b.addr)
		require.NoError(t, err)
		defer last.Close()
	}
	_, err := a.Ask(t.Context(), b.addr, Hello{})
	require.Error(t, err)
	last.Close()
	for err != nil {
		_, err = a.Ask(t.Context(), b.addr, Hello{})
	}
}

// opened returns a connection to n on which everything is allowed from now on.
func (n *node) opened(t *testing.T, purpose byte) net.Conn {
	began := time.Now()
	conn, err := net.Dial("tcp", n.addr)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	skipIfLate(t, open(conn, purpose, n.o.Secret), began, n.openingTimeout())
	if purpose == forMessages {
		skipIfLate(t, readNote(conn, &Hello{}), began, n.openingTimeout())
	}
	return conn
}

// Not parallel, because it counts goroutines.
func TestCloseLeavesNothing(t *testing.T) {
	before := runtime.NumGoroutine()
	a, b := start(t, 1, "", nil), start(t, 2, "", nil)
	addr, conns := silent(t, 3)
	connected(t, a, b)
	a.SetMembers(map[uint64]string{2: b.addr, 3: addr, 4: "127.0.0.1:1"})
	a.reaches(3)
	a.Send([]*raftpb.Message{entry(1, 3, 0, strings.Repeat("x", 16<<20)), entry(1, 2, 0, "x")})
	asked := make(chan error)
	go func() {
		_, err := a.Ask(t.Context(), addr, Hello{})
		asked <- err
	}()
	for range 3 {
		defer (<-conns).Close()
	}
	require.NoError(t, a.Close())
	require.Error(t, <-asked)
	require.NoError(t, b.Close())
	a.SetMembers(map[uint64]string{2: b.addr})
	a.Send([]*raftpb.Message{entry(1, 2, 0, "x")})
	for runtime.NumGoroutine() > before+1 { // that of silent
		runtime.Gosched()
	}
}
