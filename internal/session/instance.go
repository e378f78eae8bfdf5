package session

import (
	"fmt"
	"runtime/debug"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/base/latency"
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/command/all"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/engine/auditfile"
	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/notify/keywatch"
	"github.com/hapaxkv/hapax/internal/notify/tracking"
	"github.com/hapaxkv/hapax/internal/session/buffers"
	"github.com/hapaxkv/hapax/internal/session/scripts"
	"github.com/hapaxkv/hapax/internal/session/tally"
	"github.com/hapaxkv/hapax/internal/shard"
)

// Instance is one running server as its sessions see it: the store, the users, the other clients.
// All of it is safe from any goroutine, except that the exported fields must be set before the
// first session.
type Instance struct {
	Engine  *engine.Engine
	Logf    func(level loglevel.Level, format string, args ...any)
	Server  Server
	Config  ConfigStore         // nil: CONFIG GET returns nothing
	Users   *acl.Users          // nil: Init creates a default user who may do everything
	Audit   *auditfile.Exporter // nil: no audit file
	Tokens  func(b []byte)      // fills b with random bytes for DEDUP's tokens
	Seeds   func() uint64       // seeds for the random choices of commands such as SPOP
	Cluster command.Cluster     // nil for a standalone server
	Groups  command.Groups      // nil unless this is a node of a cluster

	Embedded bool // in a gateway, so errors name its settings

	WritesFail atomic.Bool // writes are refused, because the last snapshot failed

	nothingToEvict atomic.Bool  // the last eviction has found no key
	finishingBytes atomic.Int64 // of all executors, see ToFinish
	loggedAlarms   alarm.Set    // only for the tick

	tun      atomic.Pointer[Tunables]
	clients  registry
	hub      hub.Hub
	watches  keywatch.Watches
	keyWaits keywatch.Queues
	caches   *tracking.Table
	heard    shard.Slots // how many want to know the changes in each slot
	totals   *tally.Totals
	slowLog  latency.SlowLog
	delays   latency.Events
	outages  command.Outages
	requests buffers.Large
	trim     buffers.Trim
	readers  chan struct{} // has an element for each request that reads the disk

	challenges command.Challenges

	nextSweepWarningNano atomic.Int64

	// The lock of the first shard guards these three.
	scripts   scripts.Runtime
	scriptRun scriptRun
	scriptLog scripts.Log

	suspension suspension

	leader  leader       // that clients were told of
	passing atomic.Int64 // clients of leader-port without a session on this node

	// Every command looks at these two, so they are not near fields that change often.
	pause    atomic.Pointer[pause] // nil without one
	monitors monitors

	failure atomic.Pointer[failure] // set once; then no reply leaves (I8)
	failed  chan struct{}           // closed when failure is set
	sealed  atomic.Bool             // the final snapshot is taken: no command runs any more
}

type failure struct{ err error }

// Server is what commands reach of the server around the sessions.
type Server interface {
	command.Snapshots
	// Tick runs the background work that is due, and returns the milliseconds until the next
	// call. Only one goroutine at a time calls it.
	Tick(ex *Executor) (nextMilli int)
	// Stats collects the values for INFO at time T.
	Stats(nowMilli int64) *command.Stats
	ResetStats()
	PurgeMemory()
	Shutdown(m command.ShutdownMode) (refused func() bool, err error)
	// Signal makes blocked clients check whether their wait is over.
	Signal()
}

// ConfigStore implements CONFIG GET, SET and REWRITE.
type ConfigStore interface {
	Get(patterns []string) [][2]string
	Set(pairs [][2]string) error // sets all or none. The error is the text of the reply
	Rewrite() error
	LoadUsers() error // for ACL LOAD and SAVE; each error is the text of the reply
	SaveUsers() error
}

// Init makes c ready for its first session.
func (c *Instance) Init(t Tunables) {
	c.failed = make(chan struct{})
	c.readers = make(chan struct{}, diskReaders)
	c.clients.init()
	c.totals = tally.NewTotals()
	if c.Users == nil {
		c.Users = acl.NewUsers(all.Commands.Catalog())
	}
	c.watches.Heard, c.keyWaits.Heard = &c.heard, &c.heard
	c.scripts.Init(&c.scriptRun, t.RedisVersion)
	c.caches = tracking.NewTable(&c.heard, c.findTracking)
	c.Retune(t)
}

// findTracking returns the connection with this id, nil if there is none.
func (c *Instance) findTracking(id int64) tracking.Client {
	if s := c.clients.get(id); s != nil {
		return s
	}
	return nil
}

// Tunables returns the present tunables. The caller must not change them.
func (c *Instance) Tunables() *Tunables { return c.tun.Load() }

// Retune replaces the tunables, and returns them with their defaults.
func (c *Instance) Retune(t Tunables) *Tunables {
	now := t.filled()
	c.tun.Store(now)
	c.listen(now)
	c.requests.Limit(now.IdleBufferBytes)
	c.Engine.Store.LimitSlack(now.IdleBufferBytes)
	c.caches.SetMaxKeys(now.TrackedMaxKeys)
	return now
}

// Fail records the error that poisoned the log or broke the server. No reply is sent after it
// (I8). Only the first error is kept.
func (c *Instance) Fail(err error) {
	if c.failure.CompareAndSwap(nil, &failure{err}) {
		close(c.failed)
	}
}

// Failed is closed after the first Fail. Err returns its error.
func (c *Instance) Failed() <-chan struct{} { return c.failed }

// Err returns the error of the first Fail, nil if there was none.
func (c *Instance) Err() error {
	if f := c.failure.Load(); f != nil {
		return f.err
	}
	return nil
}

// Seal makes no command run any more, because the final snapshot is taken.
func (c *Instance) Seal() { c.sealed.Store(true) }

func (c *Instance) Sealed() bool { return c.sealed.Load() }

// ReportPanic logs a panic and panics again, which ends the process. A handler that
// failed halfway may have left the data in any state, so nothing may be acknowledged
// after it. This round does not commit what the handler appended. A restart recovers
// the complete frames on disk. Call it with defer.
func (c *Instance) ReportPanic(where string) {
	if r := recover(); r != nil {
		c.Logf(loglevel.Warning, "=== BUG === %s panicked: %v\n%s", where, r, debug.Stack())
		panic(fmt.Sprintf("%s: %v", where, r))
	}
}
