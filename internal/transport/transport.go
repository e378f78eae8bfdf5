// Package transport carries bytes between sockets and sessions, and makes the commits that
// their replies wait for. There are two ways: event loops on epoll, and one goroutine for each
// connection on systems without epoll. A session does not know which one serves it.
//
// A round of an event loop has these steps, and their order matters:
//
//  1. Wait for sockets and read the clock (T).
//  2. Read the ready connections, many with one system call, then parse and run their
//     requests. T is read again for each of these system calls.
//  3. Write the replies that need not wait for the log.
//  4. Commit, in the loop or on the syncer goroutine, whichever is faster at present. The leader of
//     a cluster only begins the commit, and reads the followers' acknowledgements in a later round.
//  5. Write the replies that waited for the commit.
//  6. Publish the counters and close the connections that have ended.
package transport

import (
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/session"
)

// Transport accepts connections and serves their sessions.
type Transport interface {
	Name() string
	// Start begins to accept connections. The caller may close the listeners afterwards, which
	// ends that.
	Start(ls []Listener) error
	// Adopt serves a connection that the caller has accepted, with TLS if config is not nil. from is nil unless
	// it is a client of leader-port. Adopt does not wait for the client.
	Adopt(socket net.Conn, config func() *tls.Config, from *command.Origin)
	// Wake makes connections continue whose replies waited for the log. Signal makes blocked
	// commands check their conditions, for rarer events. Both are safe from any goroutine.
	Wake()
	Signal()
	// Pause waits until no connection runs a command. No command runs until resume is
	// called. Only one pause at a time is allowed.
	Pause() (resume func())
	// Halt closes all connections and returns when all of their goroutines have ended.
	// If the server has not failed, clients get their last replies first.
	Halt()
	// SyncPlace returns "loop" or "syncer". Parked returns how many connections wait
	// for a commit. Batched returns true if one system call reads or writes many sockets.
	SyncPlace() string
	Parked() int64
	Batched() bool
}

// Listener is a bound address.
type Listener struct {
	net.Listener
	TLS func() *tls.Config // the settings for a new connection, nil for one without TLS
}

// handshakeTimeout is how long a client may take to agree on the keys of TLS.
const handshakeTimeout = 10 * time.Second

// What each event loop needs, even without a client.
const (
	LoopFiles       = 4       // two epoll instances, an eventfd and an io_uring
	LoopBufferBytes = 2 << 20 // on Go's heap, for the reads of one system call
)

// Options choose a transport.
type Options struct {
	Kind    string // "epoll", "goroutine", or "" for the best one on this system
	Loops   int    // number of event loops
	NoURing bool   // do not use io_uring: one system call per socket
	Lender  Lender // nil for a standalone server
}

// Lender is a node of a cluster, which lends the sockets of its followers to an event loop. The methods are explained at
// peers.Peers.
type Lender interface {
	Lend(to peers.Poller) bool
	ReadLent(fd int) bool
	Recall()
}

// New creates the transport for the sessions of a server.
func New(c *session.Instance, o Options) (Transport, error) {
	switch {
	case o.Kind == "goroutine", o.Kind == "" && !Available:
		return newGoroutines(c), nil
	case o.Kind == "epoll", o.Kind == "":
		o.Loops = max(o.Loops, 1)
		return newLoops(c, o)
	}
	return nil, fmt.Errorf("unknown backend %q: use epoll or goroutine", o.Kind)
}
