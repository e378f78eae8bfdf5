package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/transport"
)

// plain is epoll with one system call for each read and write.
const plain = "plain"

// variant is a backend with its options. The server keeps all of its promises with each of
// them.
type variant struct {
	backend string
	loops   int
}

func (v variant) String() string { return fmt.Sprintf("%s-%d", v.backend, v.loops) }

func variants() []variant {
	if !transport.Available {
		return []variant{{"goroutine", 1}}
	}
	return []variant{{"epoll", 1}, {"epoll", 4}, {plain, 1}, {"goroutine", 1}}
}

// everywhere runs a test on a fresh server of each variant.
func everywhere(t *testing.T, test func(t *testing.T, v variant)) {
	for _, v := range variants() {
		t.Run(v.String(), func(t *testing.T) {
			t.Parallel()
			test(t, v)
		})
	}
}

// stopTime stops the machine's clock for the servers of a test, and their tickers too. So the log commits nothing
// by itself, as it otherwise does each second. Subtests may be parallel.
func stopTime(t *testing.T) {
	t.Setenv("TEST_TIME_STANDS", "1") // refuses a parallel test, which would stop the time of others
	clock.Substitute(clock.NewManual(1_800_000_000_000))
	t.Cleanup(func() { clock.Substitute(nil) })
}

// lab is a server with everything that a test needs to reach.
type lab struct {
	t      *testing.T
	fs     *vfstest.Faulty
	clock  *clock.Manual // nil when the test uses real time
	eng    *engine.Engine
	srv    *Server
	logs   *logLines
	served chan error
	stop   context.CancelFunc
}

type logLines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logLines) add(_ loglevel.Level, format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintf(&l.text, format+"\n", args...)
}

func (l *logLines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

type setup struct {
	options   Options
	memory    bool // no log
	realTime  bool
	loading   bool // Serve recovers the store
	source    clock.Source
	databases int
	segment   int64           // bytes
	files     *vfstest.Faulty // nil for an empty directory
	realDir   string          // of this machine, in place of files
	results   engine.ResultOptions
	opened    func(e *engine.Engine)
}

// newLab opens an engine on files in memory and makes a server on it.
func newLab(t *testing.T, change ...func(s *setup)) *lab {
	t.Helper()
	s := setup{databases: 16, segment: 1 << 20}
	for _, f := range change {
		f(&s)
	}
	l := &lab{t: t, fs: s.files, logs: &logLines{}}
	if l.fs == nil {
		l.fs = vfstest.NewFaulty(vfstest.NewMem())
	}
	src := clock.System()
	switch {
	case s.source != nil:
		src = s.source
	case !s.realTime:
		l.clock = clock.NewManual(1_800_000_000_000)
		src = l.clock
	}
	fsys, dir := vfs.FS(l.fs), "data"
	if s.realDir != "" {
		fsys, dir = vfs.OS(), s.realDir
	}
	var err error
	l.eng, err = engine.Open(engine.Options{
		FS: fsys, Dir: dir, Log: !s.memory, Shards: 4, Databases: s.databases,
		SegmentBytes: s.segment, Clock: clock.New(src, nil), Policy: s.options.Tunables.Fsync, Results: s.results,
	})
	require.NoError(t, err)
	if s.opened != nil {
		s.opened(l.eng)
	}
	if !s.loading {
		require.NoError(t, l.eng.Recover())
	}
	s.options.Logf = l.logs.add
	s.options.Binds = []string{"127.0.0.1"}
	l.srv, err = New(s.options, l.eng)
	require.NoError(t, err)
	t.Cleanup(func() {
		l.close()
		*l = lab{} // a finished subtest, and what its cleanups refer to, stays in memory until its parent ends
	})
	return l
}

func tuned(change func(t *session.Tunables)) func(s *setup) {
	return func(s *setup) { change(&s.options.Tunables) }
}

func inMemory(s *setup) { s.memory = true }

// serve starts the server with the variant's backend.
func serve(t *testing.T, v variant, change ...func(s *setup)) *lab {
	t.Helper()
	l := newLab(t, append([]func(s *setup){v.choose}, change...)...)
	l.start()
	return l
}

func (v variant) choose(s *setup) {
	s.realTime = true
	s.options.Backend, s.options.IOLoops = v.backend, v.loops
	if v.backend == plain {
		s.options.Backend, s.options.NoURing = "epoll", true
	}
}

func (l *lab) start() {
	l.t.Helper()
	require.NoError(l.t, l.srv.Listen())
	l.serve()
}

func (l *lab) serve() {
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	l.served = make(chan error, 1)
	go func() { l.served <- l.srv.Serve(ctx) }()
}

// halt stops the server in an orderly way and returns the error of Serve.
func (l *lab) halt() error {
	l.stop()
	err := <-l.served
	l.served = nil
	return err
}

func (l *lab) close() {
	if l.served != nil {
		if err := l.halt(); err != nil && l.eng.Err() == nil {
			l.t.Errorf("serve: %v", err)
		}
	}
	if l.eng == nil {
		return // the test closed it
	}
	if err := l.eng.Close(); err != nil && l.eng.Err() == nil {
		l.t.Errorf("close: %v", err)
	}
}

// peer is a client's end of a connection.
type peer struct {
	t *testing.T
	net.Conn
	r *bufio.Reader
}

func (l *lab) dial() *peer {
	l.t.Helper()
	c, err := net.Dial("tcp", l.srv.Addrs()[0].String())
	require.NoError(l.t, err)
	l.t.Cleanup(func() { c.Close() })
	return &peer{t: l.t, Conn: c, r: bufio.NewReader(c)}
}

func (p *peer) send(text string) {
	p.t.Helper()
	_, err := io.WriteString(p.Conn, text)
	require.NoError(p.t, err)
}

// expect reads exactly want.
func (p *peer) expect(want string) {
	p.t.Helper()
	got := make([]byte, len(want))
	n, err := io.ReadFull(p.r, got)
	if err != nil || string(got) != want {
		require.FailNow(p.t, "another reply", "%v: got %q, want %q", err, got[:min(n, 2000)], want[:min(len(want), 2000)])
	}
}

// expectEnd fails unless the server closes the connection without sending another byte.
// A reset is accepted too, because the server may not have read our last bytes.
func (p *peer) expectEnd() {
	p.t.Helper()
	rest, err := io.ReadAll(p.r)
	if err != nil {
		var op *net.OpError
		require.ErrorAs(p.t, err, &op)
	}
	require.Empty(p.t, string(rest))
}

// do sends a request and returns its reply unchanged: one line, a bulk string or a flat
// array.
func (p *peer) do(args ...string) string {
	p.t.Helper()
	p.send(wire(args...))
	return p.reply()
}

func (p *peer) reply() string {
	p.t.Helper()
	line, err := p.r.ReadString('\n')
	require.NoError(p.t, err)
	line = strings.TrimSuffix(line, "\r\n")
	n, _ := strconv.Atoi(line[1:])
	switch line[0] {
	case '$':
		if n < 0 {
			return "(nil)"
		}
		body := make([]byte, n+2)
		_, err := io.ReadFull(p.r, body)
		require.NoError(p.t, err)
		return string(body[:n])
	case '*':
		parts := make([]string, max(n, 0))
		for i := range parts {
			parts[i] = p.reply()
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return line
}

// wire encodes a request as clients do.
var wire = commandtest.Request

// mem is a session without a socket, with helpers for tests.
type mem struct {
	t *testing.T
	*session.Direct
}

// stats are the values of INFO.
func (l *lab) stats() *command.Stats { return l.srv.instance.Server.Stats(l.eng.Clock.NowMilli()) }

// clientSizes returns the numbers in CLIENT LIST for each client, by name.
func (l *lab) clientSizes() []map[string]int {
	m := l.srv.NewSession()
	defer m.Close()
	require.NoError(l.t, m.Feed([]byte("CLIENT LIST\r\n")))
	var all []map[string]int
	for line := range strings.Lines(string(m.Output())) {
		if !strings.HasPrefix(line, "id=") {
			continue
		}
		c := map[string]int{}
		for field := range strings.FieldsSeq(line) {
			name, value, _ := strings.Cut(field, "=")
			c[name], _ = strconv.Atoi(value)
		}
		all = append(all, c)
	}
	return all
}

func (l *lab) session() *mem {
	m := &mem{l.t, l.srv.NewSession()}
	l.t.Cleanup(m.Close)
	return m
}

// feed sends text without a commit.
func (m *mem) feed(text string) {
	m.t.Helper()
	require.NoError(m.t, m.Feed([]byte(text)))
}

// ask sends text, commits and returns all replies.
func (m *mem) ask(text string) string {
	m.t.Helper()
	m.feed(text)
	require.NoError(m.t, m.Commit())
	return string(m.Output())
}

// do is ask of one request.
func (m *mem) do(args ...string) string {
	m.t.Helper()
	return m.ask(wire(args...))
}

var errDisk = errors.New("disk broke")

// liveSegment is the log file that a new server writes to. It is not the next one,
// which is being prepared.
const liveSegment = "wal-0000000000000001.seg"

// slowSync makes every sync of the live segment wait until release is called. entered
// gets a value for each such sync that has records to write.
func (l *lab) slowSync() (entered <-chan struct{}, release func()) {
	gate := make(chan struct{})
	arrived := make(chan struct{}, 1000)
	l.fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: liveSegment, Sticky: true, Before: func() {
		if l.eng.Last() > l.eng.Synced() {
			arrived <- struct{}{}
		}
		<-gate
	}})
	var once sync.Once
	release = func() { once.Do(func() { close(gate) }) }
	l.t.Cleanup(release)
	return arrived, release
}

// eventually waits for a state that the test cannot be notified of.
func eventually(t *testing.T, what string, f func() bool) {
	t.Helper()
	require.Eventually(t, f, time.Minute, time.Millisecond, what)
}

// passTimeUntil moves the manual clock until the background work has brought this state about.
func (l *lab) passTimeUntil(what string, f func() bool) {
	l.t.Helper()
	eventually(l.t, what, func() bool {
		done := f()
		if !done {
			l.clock.AdvanceMilli(sweepMilli)
		}
		return done
	})
}
