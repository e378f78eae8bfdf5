// Package server puts the parts of a running server together: listeners, sessions and their
// transport, background work, snapshots, and the orderly stop.
//
// Promises, which packages session and transport keep:
//
//   - Replies are sent in the order of the requests.
//   - No reply is sent before everything that its command saw is durable (I5).
//   - No reply is sent after the log is poisoned (I8).
//   - The memory that a client occupies is limited by what it sent and by documented
//     limits (I12).
//
// Assumptions: the engine is open, and only this server runs transactions on it while
// Serve runs. The caller closes the engine; Serve never does.
package server

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/groups"
	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/transport"
)

// Server is a running server.
type Server struct {
	opts     Options
	eng      *engine.Engine
	logf     func(level loglevel.Level, format string, args ...any)
	instance *session.Instance
	groups   *groups.Machine // nil without Options.Network
	runID    string

	retuning sync.Mutex // held by Retune, which reads, compares and writes the tunables
	pausing  sync.Mutex // held during a pause of the transport

	listeners []transport.Listener
	forLeader []transport.Listener                // of leader-port, in a cluster
	transport atomic.Pointer[transport.Transport] // nil before Serve
	halted    atomic.Bool                         // the transport has ended. A suspended script never goes on
	cron      cron
	compactor compactor
	fill      fillWatch
	snaps     snapshots
	stops     stops

	startMilli int64
	stop       chan struct{} // holds one token after a request for an orderly stop
}

// New creates a server on an open engine. The engine may still be recovering.
func New(o Options, e *engine.Engine) (*Server, error) {
	if o.Logf == nil {
		o.Logf = func(loglevel.Level, string, ...any) {}
	}
	var id [20]byte
	if _, err := rand.Read(id[:]); err != nil {
		return nil, fmt.Errorf("run id: %w", err)
	}
	s := &Server{
		opts:       o,
		eng:        e,
		logf:       o.Logf,
		runID:      hex.EncodeToString(id[:]),
		startMilli: e.Clock.NowMilli(),
		stop:       make(chan struct{}, 1),
	}
	s.instance = &session.Instance{
		Engine: e, Logf: o.Logf, Server: around{s, &s.snaps},
		Config: o.Config, Users: o.Users, Audit: o.Audit, Tokens: o.Tokens, Seeds: o.Seeds, Cluster: o.Cluster,
		Embedded: o.Embedded,
	}
	s.instance.Init(o.Tunables)
	s.connectGroups()
	s.compactor.eng = e
	s.snaps.init(s.instance, s.Signal)
	s.tuneEngine()
	return s, nil
}

// NewSession creates a session without a socket.
func (s *Server) NewSession() *session.Direct { return s.instance.NewSession() }

// Retune applies changed tunables. It is safe from any goroutine, including command
// handlers.
func (s *Server) Retune(t session.Tunables) {
	s.retuning.Lock()
	defer s.retuning.Unlock()
	old := s.instance.Tunables()
	now := s.instance.Retune(t)
	if log := s.eng.Log(); log != nil && old.Fsync != now.Fsync {
		log.SetPolicy(now.Fsync)
	}
	s.tuneEngine()
	s.snaps.updateWriteRefusal()
}

// tuneEngine passes the engine's part of the tunables on.
func (s *Server) tuneEngine() {
	t := s.instance.Tunables()
	s.eng.Store.SetEvictionPolicy(t.Eviction)
	s.eng.Store.EvictRecords(t.EvictRecords)
	s.eng.Snapshots.SetRules(t.Checkpoint)
	s.eng.SetSyncBounds(t.SyncReport, t.SyncFatal)
}

// Signal makes blocked clients check whether their wait is over.
func (s *Server) Signal() {
	if t := s.transport.Load(); t != nil {
		(*t).Signal()
	}
}

// ClusterChanged and CopiesGrew are those of session.Instance.
func (s *Server) ClusterChanged() {
	s.instance.ClusterChanged()
	if s.groups != nil {
		s.groups.Wake()
	}
}

func (s *Server) CopiesGrew() { s.instance.CopiesGrew() }

// HasSubscribers tells whether a client of this node would get a message.
func (s *Server) HasSubscribers(kind hub.Kind, channel []byte) bool {
	return s.instance.HasSubscribers(kind, channel)
}

// Deliver passes on what a client of another node of the cluster has published.
func (s *Server) Deliver(kind hub.Kind, channel, payload []byte) {
	s.instance.DeliverMessage(kind, channel, payload)
}

// StepDown closes the connections that wait for something which this node, once the leader of its
// cluster, does not decide any more. See session.Instance.DropUndecided.
func (s *Server) StepDown() {
	s.instance.DropScripts(true)
	defer s.instance.DropScripts(false)
	s.betweenScripts(func() {
		s.instance.DropUndecided()
		if s.groups != nil {
			s.groups.Stop()
		}
	})
}

// FinishCommands returns when all commands have ended that were running. It gives up if a script is
// suspended at one of the ticks. StepDown ends that script.
func (s *Server) FinishCommands(ticks <-chan time.Time) {
	finished := make(chan struct{})
	go func() { // a pause of the goroutine backend waits for a script, however long that takes
		defer close(finished)
		s.betweenScripts(func() {})
	}()
	for waits := true; waits; waits = !s.eng.Store.Suspended() {
		select {
		case <-finished:
			return
		case <-ticks:
		}
	}
}

// betweenScripts calls f while no command runs and no script is suspended, unless the server stops first.
func (s *Server) betweenScripts(f func()) {
	for called := false; !called && !s.halted.Load(); {
		if s.eng.Store.Suspended() {
			time.Sleep(time.Millisecond)
			continue
		}
		s.paused(func() {
			if called = !s.eng.Store.Suspended(); called {
				f()
			}
		})
	}
}

// paused calls f while no command runs.
func (s *Server) paused(f func()) {
	s.pausing.Lock()
	defer s.pausing.Unlock()
	if t := s.transport.Load(); t != nil {
		defer (*t).Pause()()
	}
	f()
}

// logAdvanced is called by the syncer after each of its commits.
func (s *Server) logAdvanced() {
	if err := s.eng.Err(); err != nil {
		s.instance.Fail(err)
		return
	}
	if t := s.transport.Load(); t != nil {
		(*t).Wake()
	}
	if s.groups != nil {
		s.groups.LogAdvanced()
	}
}

// around is the server as its sessions reach it.
type around struct {
	*Server
	*snapshots
}

func (a around) ResetStats()  { a.compactor.reset() }
func (a around) PurgeMemory() { a.compactor.purge.Store(true) }

func (a around) Shutdown(m command.ShutdownMode) (refused func() bool, err error) {
	if m.Abort {
		// No command runs while the final snapshot is taken. So a client can never ask
		// to cancel a shutdown that has begun.
		return nil, command.Error("ERR No shutdown in progress.")
	}
	if !m.NoSave && a.Server.eng.Store.Suspended() {
		return nil, a.Server.instance.Busy()
	}
	goesOn := a.requestStop(m, m.NoSave)
	return func() bool {
		select {
		case <-goesOn:
			return true
		default:
			return false
		}
	}, nil
}
