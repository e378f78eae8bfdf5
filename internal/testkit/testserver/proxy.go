package testserver

import (
	"bytes"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
)

// Proxy stands between clients and a server. On request it simulates one network
// failure: a lost or late reply, a late request or a false answer.
type Proxy struct {
	Addr string // host:port, for clients

	server   string
	listener net.Listener
	running  sync.WaitGroup

	mu    sync.Mutex
	conns map[net.Conn]struct{} // nil after stop
	next  []*fault
}

// fault is the failure for the next request that contains word.
type fault struct {
	word   string
	lose   bool          // lose the reply and break the connection
	held   chan struct{} // if set: keep the reply until held is closed
	late   chan struct{} // if set: break the connection, and send the request to the server when late is closed
	answer string        // otherwise: the answer, in place of the server's
	hit    chan struct{} // closed when the failure happens
}

// StartProxy runs a proxy for the server at addr until t ends.
func StartProxy(t testing.TB, addr string) *Proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("starting the proxy: %v", err)
	}
	p := &Proxy{Addr: l.Addr().String(), server: addr, listener: l, conns: map[net.Conn]struct{}{}}
	p.running.Go(p.accept)
	t.Cleanup(p.stop)
	return p
}

// LoseReply passes the next request that contains word to the server. When the server
// has replied, it breaks the connection instead of passing on the reply, and closes the
// channel.
func (p *Proxy) LoseReply(word string) <-chan struct{} { return p.arm(&fault{word: word, lose: true}) }

// HoldReply passes the next request that contains word to the server, and closes the
// channel when the server has replied. The client gets that reply only after it has given
// up: when it sends its next request on that connection.
func (p *Proxy) HoldReply(word string) <-chan struct{} {
	return p.arm(&fault{word: word, held: make(chan struct{})})
}

// Delay breaks the connection of the next request that contains word. The server gets
// the request when deliver is called. The test must call deliver.
func (p *Proxy) Delay(word string) (deliver func()) {
	late := make(chan struct{})
	p.arm(&fault{word: word, late: late})
	return sync.OnceFunc(func() { close(late) })
}

// Answer answers the next request that contains word, without passing it to the server.
// answer is written as is; if it is empty, the client gets no reply. The channel is
// closed when this happens.
func (p *Proxy) Answer(word, answer string) <-chan struct{} {
	return p.arm(&fault{word: word, answer: answer})
}

func (p *Proxy) arm(f *fault) <-chan struct{} {
	f.hit = make(chan struct{})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = append(p.next, f)
	return f.hit
}

// takeFault removes and returns the first fault for these bytes, nil if there is none.
func (p *Proxy) takeFault(request []byte) *fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, f := range p.next {
		if bytes.Contains(request, []byte(f.word)) {
			p.next = slices.Delete(p.next, i, i+1)
			return f
		}
	}
	return nil
}

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", p.server)
		if err != nil {
			client.Close()
			continue
		}
		if !p.keep(client, server) {
			return
		}
		lost := make(chan *fault, 1)
		p.running.Go(func() { p.requests(client, server, lost) })
		p.running.Go(func() { replies(client, server, lost) })
	}
}

// keep stores connections, so that stop can close them. It returns false after stop.
func (p *Proxy) keep(conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range conns {
		if p.conns == nil {
			c.Close()
			continue
		}
		p.conns[c] = struct{}{}
	}
	return p.conns != nil
}

// requests passes requests to the server. It assumes that one read returns complete
// requests. On the loopback interface, that is true for small ones.
func (p *Proxy) requests(client, server net.Conn, lost chan<- *fault) {
	defer server.Close()
	buf := make([]byte, 64<<10)
	var held chan struct{}
	for {
		n, err := client.Read(buf)
		if held != nil {
			close(held)
			held = nil
		}
		if err != nil {
			return
		}
		switch f := p.takeFault(buf[:n]); {
		case f == nil:
		case f.lose, f.held != nil:
			lost <- f
			held = f.held
		case f.late != nil:
			close(f.hit)
			client.Close()
			<-f.late
			_, _ = server.Write(buf[:n])
			return
		default:
			close(f.hit)
			if _, err := io.WriteString(client, f.answer); err != nil {
				return
			}
			continue
		}
		if _, err := server.Write(buf[:n]); err != nil {
			return
		}
	}
}

func replies(client, server net.Conn, lost <-chan *fault) {
	defer client.Close()
	buf := make([]byte, 64<<10)
	for {
		n, err := server.Read(buf)
		if err != nil {
			return
		}
		select {
		case f := <-lost:
			close(f.hit)
			if f.lose {
				return
			}
			<-f.held
		default:
		}
		if _, err := client.Write(buf[:n]); err != nil {
			return
		}
	}
}

func (p *Proxy) stop() {
	p.listener.Close()
	p.mu.Lock()
	for c := range p.conns {
		c.Close()
	}
	p.conns = nil
	p.mu.Unlock()
	p.running.Wait()
}
