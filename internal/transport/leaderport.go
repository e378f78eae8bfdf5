package transport

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/clock"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/loglevel"
	"github.com/hapaxkv/hapax/internal/session"
)

// Relay has the leader of a cluster serve a client. It is explained at cluster.Node.
type Relay interface {
	Relay(ctx context.Context, client *net.TCPConn, tls bool) (here bool, err error)
}

// LeaderPort accepts the clients of leader-port on a node of a cluster.
type LeaderPort struct {
	Common  *session.Common
	Cluster Relay
	Here    Transport // serves them if this node leads
}

// lastReplies is how long a client of leader-port may take to read a refusal, or its replies when this node stops.
const lastReplies = time.Second

// Start accepts clients until stop is called, which closes the listeners.
func (p LeaderPort) Start(ls []Listener) (stop func()) {
	serving, end := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for _, l := range ls {
		all.Go(func() {
			acceptAll(p.Common, l, func(client net.Conn) {
				all.Go(func() { p.relay(serving, l, client.(*net.TCPConn)) })
			})
		})
	}
	return func() {
		for _, l := range ls {
			l.Close()
		}
		end()
		gone := make(chan struct{})
		go func() { all.Wait(); close(gone) }()
		ticks, stopTicks := clock.NewTicker(lastReplies)
		defer stopTicks()
		select {
		case <-gone:
		case <-ticks: // closing the node ends the rest
		}
	}
}

// relay finds the leader for a new client.
func (p LeaderPort) relay(serving context.Context, l Listener, client *net.TCPConn) {
	defer p.Common.ReportPanic("leader-port")
	tls := l.TLS != nil
	leave, refusal := p.Common.AdmitForLeader()
	if refusal != "" {
		if !tls {
			_, _ = io.WriteString(client, refusal)
		}
		client.Close()
		return
	}
	tuneConn(client, p.Common.Tunables().TCPKeepaliveSec)
	// When this node stops, the leader still answers the requests that it has got.
	unhook := context.AfterFunc(serving, func() { _ = client.SetReadDeadline(clock.In(0)) })
	here, err := p.Cluster.Relay(serving, client, tls)
	unhook()
	if err != nil {
		p.Common.Logf(loglevel.Verbose, "Closing client %s of leader-port: %v", client.RemoteAddr(), err)
		if !tls { // libraries try again after LOADING. Celery's worker ends at other errors
			refuse(client, "-LOADING leader-port has no leader: "+err.Error()+"\r\n")
		}
		client.Close()
	}
	leave()
	if here {
		p.Here.Adopt(client, l.TLS, &command.Origin{Addr: client.RemoteAddr().String(), LocalAddr: client.LocalAddr().String(), TLS: tls})
	}
}

// refuse sends a last reply. It reads the client's requests, because closing a socket with unread bytes resets
// the connection, and many clients would report only that.
func refuse(client *net.TCPConn, reply string) {
	_ = client.SetDeadline(clock.In(lastReplies))
	_, _ = io.WriteString(client, reply)
	_ = client.CloseWrite()
	_, _ = io.Copy(io.Discard, client)
}
