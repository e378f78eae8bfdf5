package session

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/notify/tracking"
)

// Owner is the loop connection, goroutine or caller that drives a session. Only the
// owner may use the session.
type Owner interface {
	// Poke asks the owner to check the session soon, because it was killed or
	// unblocked. It is safe from any goroutine and must not block.
	Poke()
	// ShowLock returns the lock under which the owner calls Show.
	ShowLock() *sync.Mutex
}

// client is what other goroutines may see of a connection. The fields of the first
// group never change.
type client struct {
	id          int64
	addr, laddr string
	unixSocket  bool
	bornMilli   int64
	owner       Owner

	// ---- safe from any goroutine
	fd         atomic.Int32
	killed     atomic.Bool
	blocked    atomic.Int32 // notBlocked, isBlocked, …
	proto      atomic.Int32 // version of the protocol
	subscribed atomic.Bool  // to any channel
	user       atomic.Pointer[acl.User]
	mu         *sync.Mutex // guards shown; a loop has one for all its sessions
	shown      shown

	// ---- used by the owner only
	seenMilli int64
	lastCmd   *command.Command

	// ---- used by the tick only
	overSoftMilli int64
	softLen       int
	sweptInput    int // the input at the last sweep
}

// The values of client.blocked. Whoever changes the value from isBlocked or isParked
// decides why the wait ends.
const (
	notBlocked int32 = iota
	isBlocked
	isParked          // blocked, and CLIENT UNBLOCK cannot end it
	unblockAsked      // CLIENT UNBLOCK id TIMEOUT
	unblockErrorAsked // CLIENT UNBLOCK id ERROR
)

// shown is the state that CLIENT LIST and the tick read. The owner updates it once per
// round.
type shown struct {
	seenMilli                  int64
	lastCmd                    *command.Command
	db, proto                  int
	name, libName, libVer      string
	noEvict, noTouch, closing  bool
	readOnly                   bool
	input, inputFree           int
	outputLen, outputCap, lent int
	lastReply                  int
	blocked                    bool
	sub, psub, ssub            int
	monitor, getsMessages      bool
	cache                      *tracking.Cache
	multi, multiMem            int
	dirty                      bool // a watched key changed
}

func (p *shown) subscribed() bool { return p.sub+p.psub+p.ssub > 0 }

func (c *client) open(all *Instance, o Owner, addr, laddr string, fd int, unixSocket bool) {
	c.id = all.clients.nextID.Add(1)
	c.owner, c.addr, c.laddr, c.unixSocket = o, addr, laddr, unixSocket
	c.SetFD(fd)
	c.bornMilli = all.Engine.Clock.NowMilli()
	c.seenMilli = c.bornMilli
	c.mu = o.ShowLock()
	c.proto.Store(2)
	c.user.Store(all.Users.Default)
	c.shown = shown{seenMilli: c.seenMilli, proto: 2, multi: -1}
}

// SetFD is for a connection that gets another descriptor after its TLS handshake.
func (c *client) SetFD(fd int) { c.fd.Store(int32(fd)) }

func (c *client) Addr() string     { return c.addr }
func (c *client) FD() int          { return int(c.fd.Load()) }
func (c *client) Proto() int       { return int(c.proto.Load()) }
func (c *client) Subscribed() bool { return c.subscribed.Load() }

// Killed returns true if CLIENT KILL or the server wants the connection closed.
func (c *client) Killed() bool { return c.killed.Load() }

// touch stores when the client was last active.
func (c *client) touch(nowMilli int64) { c.seenMilli = nowMilli }

// Show copies the session's present state for other goroutines. The caller holds the owner's
// ShowLock.
func (s *Session) Show() {
	p := &s.shown
	p.seenMilli, p.lastCmd = s.seenMilli, s.lastCmd
	p.db, p.blocked, p.closing = s.state.DB, s.stop == stopBlocked, s.closing
	p.input, p.inputFree = s.inputBytes(), cap(s.in)-len(s.in)
	p.outputLen, p.outputCap, p.lastReply = s.Unsent(), cap(s.out)+s.lentBytes, s.lastReply
	p.dirty = s.watching.Dirty()
	p.lent = len(s.pieces) - s.piecesSent
	if s.metaChanged {
		s.metaChanged = false
		p.multi, p.multiMem = -1, 0
		if m := s.state.Multi; m != nil {
			p.multi, p.multiMem = len(m.Queue), int(m.SizeBytes)
		}
		p.proto = s.state.Proto
		p.name, p.libName, p.libVer = s.state.Name, s.state.LibName, s.state.LibVer
		p.noEvict, p.noTouch, p.readOnly = s.state.NoEvict, s.state.NoTouch, s.state.ReadOnly
		p.monitor, p.getsMessages = s.state.Monitor, s.state.GetsMessages()
		p.cache = s.state.Cache
		subs := &s.state.Subscriptions
		p.sub, p.psub, p.ssub = subs.Len(hub.Channel), subs.Len(hub.Pattern), subs.Len(hub.ShardChannel)
	}
}

// lastShown returns what Show has copied last.
func (c *client) lastShown() shown {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.shown
}

// sessionBytes is about what an idle connection takes in memory.
const sessionBytes = 1 << 10

// info is c's line of CLIENT LIST.
func (c *client) info(nowMilli int64) command.ClientInfo {
	p := c.lastShown()
	ci := command.ClientInfo{
		ID: c.id, Addr: c.addr, LAddr: c.laddr, FD: c.FD(),
		Name: p.name, User: c.user.Load().Name, LibName: p.libName, LibVer: p.libVer,
		AgeSec: (nowMilli - c.bornMilli) / 1000, IdleSec: max(nowMilli-p.seenMilli, 0) / 1000,
		DB: p.db, Resp: p.proto, Cmd: "NULL", Type: "normal",
		QBuf: p.input, QBufFree: p.inputFree,
		OBL: p.outputLen, OLL: p.lent, OMem: p.outputCap,
		TotMem: sessionBytes + p.input + p.inputFree + p.outputCap + p.multiMem,
		Multi:  p.multi, MultiMem: p.multiMem,
		Sub: p.sub, PSub: p.psub, SSub: p.ssub, Tracking: p.cache.Status(),
	}
	if p.subscribed() {
		ci.Type = "pubsub"
	}
	if p.lastCmd != nil {
		ci.Cmd = p.lastCmd.FullName()
	}
	ci.Flags = flags(c, &p, &ci.Tracking)
	return ci
}

// flags returns the client's flags, with the letters and in the order of Redis.
func flags(c *client, p *shown, t *tracking.Status) string {
	var b []byte
	for _, f := range []struct {
		set    bool
		letter byte
	}{
		{p.monitor, 'O'},
		{p.subscribed(), 'P'},
		{p.multi >= 0, 'x'},
		{p.blocked, 'b'},
		{t.On, 't'},
		{t.Broken, 'R'},
		{t.Broadcast, 'B'},
		{p.dirty, 'd'},
		{p.closing, 'c'},
		{c.killed.Load(), 'A'},
		{c.unixSocket, 'U'},
		{p.readOnly, 'r'},
		{p.noEvict, 'e'},
		{p.noTouch, 'T'},
	} {
		if f.set {
			b = append(b, f.letter)
		}
	}
	if len(b) == 0 {
		return "N"
	}
	return string(b)
}

// kill asks the owner to close the session. It returns false if another call did so
// before.
func (s *Session) kill() bool {
	if !s.killed.CompareAndSwap(false, true) {
		return false
	}
	s.owner.Poke()
	return true
}

// unblock ends the session's wait. It returns false if the session does not wait.
func (s *Session) unblock(withError bool) bool {
	why := unblockAsked
	if withError {
		why = unblockErrorAsked
	}
	if !s.blocked.CompareAndSwap(isBlocked, why) {
		return false
	}
	s.owner.Poke()
	return true
}

// registry holds all connections.
type registry struct {
	nextID  atomic.Int64
	count   atomic.Int64 // of open connections
	waiting atomic.Int64 // of blocked clients
	timed   atomic.Int64 // of blocked clients with a timeout

	mu   sync.Mutex
	byID map[int64]*Session
}

func (r *registry) init() { r.byID = make(map[int64]*Session) }

func (r *registry) add(s *Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byID[s.id] = s
	r.count.Store(int64(len(r.byID)))
}

func (r *registry) remove(s *Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byID, s.id)
	r.count.Store(int64(len(r.byID)))
}

func (r *registry) get(id int64) *Session {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byID[id]
}

// all returns the connections in the order of their ids.
func (r *registry) all() []*Session {
	r.mu.Lock()
	list := make([]*Session, 0, len(r.byID))
	for _, s := range r.byID {
		list = append(list, s)
	}
	r.mu.Unlock()
	slices.SortFunc(list, func(a, b *Session) int { return int(a.id - b.id) })
	return list
}
