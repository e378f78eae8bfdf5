package session

import (
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// mailbox holds messages for a session until its owner takes them.
type mailbox struct {
	mu        sync.Mutex
	letters   []letter
	sizeBytes int64

	lostChannel atomic.Bool // the session may subscribe to a shard channel that has moved away
}

type letter struct {
	message []byte
	need    journal.LSN
}

// pieceBytes is the memory that a message takes in the output of each receiver. The receivers
// share its text.
const pieceBytes = int(unsafe.Sizeof(resp.Piece{}))

// keptLetters limits the capacity that an empty mailbox keeps.
const keptLetters = 16

// Deliver sends a complete message between two replies, when the log is durable up to need (I5).
// It is safe from any goroutine and never waits. Nobody may change the message any more. If the
// owner is busy for so long that the messages exceed the output limit, the client is closed
// (I12).
func (s *Session) Deliver(message []byte, need journal.LSN) {
	m := &s.mail
	m.mu.Lock()
	m.letters = append(m.letters, letter{message, need})
	m.sizeBytes += int64(len(message) + pieceBytes)
	first, sizeBytes := len(m.letters) == 1, m.sizeBytes
	m.mu.Unlock()
	if limit := s.instance.Tunables().PubSubOutput.HardBytes; limit > 0 && sizeBytes > limit && s.kill() {
		s.noteOutputLimit(sizeBytes)
	}
	if first {
		s.owner.Poke()
	}
}

// TakeMail moves the messages of others to the session's output. It returns false if there were
// none. While a command waits for earlier output to be sent, the messages wait for the command.
// Otherwise a client that gets messages faster than it reads could never leave their channel.
func (s *Session) TakeMail() bool {
	if s.waitsForOutput() {
		s.mailWaits = true
		return false
	}
	w := resp.Writer{Buf: s.out, Pieces: s.pieces, LentBytes: s.lentBytes}
	taken := s.takeMail(&w, s.expectsMessages())
	s.out, s.pieces, s.lentBytes = w.Buf, w.Pieces, w.LentBytes
	return taken
}

// takeWaitingMail takes the messages that have waited for a command.
func (ex *Executor) takeWaitingMail(s *Session) {
	if s.mailWaits {
		s.takeMail(&ex.out, s.expectsMessages())
	}
}

// expectsMessages returns false if the client would take a message for the reply to its next
// command.
func (s *Session) expectsMessages() bool { return s.state.Proto == 3 || s.state.GetsMessages() }

// takeMail appends the messages to w. If the client does not expect any, it drops them: they were
// sent just before the client left its last channel or changed its protocol.
func (s *Session) takeMail(w *resp.Writer, expected bool) bool {
	s.mailWaits = false
	m := &s.mail
	if m.lostChannel.Load() {
		s.leaveLostChannels()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.letters) == 0 {
		return false
	}
	for _, l := range m.letters {
		if s.closing || !expected { // when it closes, a busy channel could keep the connection open
			break
		}
		w.Message(s.inProtocol(l.message))
		s.need = max(s.need, l.need)
	}
	clear(m.letters)
	m.letters, m.sizeBytes = m.letters[:0], 0
	if cap(m.letters) > keptLetters {
		m.letters = nil
	}
	return true
}

// inProtocol returns a message in the client's present version of the protocol. The versions differ
// in the first byte.
func (s *Session) inProtocol(message []byte) []byte {
	from, to := byte('>'), byte('*')
	if s.state.Proto == 3 {
		from, to = to, from
	}
	if message[0] != from {
		return message
	}
	own := slices.Clone(message) // others share it
	own[0] = to
	return own
}

// messages implements command.Messages.
type messages struct {
	*hub.Hub
	ex *Executor
}

// published is a message that a transaction sends when its records are in the log.
type published struct {
	kind             hub.Kind
	channel, payload []byte
}

// publishedOverheadBytes is about what a published takes besides its text, in a list that grows.
const publishedOverheadBytes = 256

func (m messages) Subscribe(kind hub.Kind, name string) {
	m.Hub.Subscribe(m.ex.cur, &m.ex.cur.state.Subscriptions, kind, name)
	if !m.ex.cur.mayHear(kind, name) { // the rights changed after the request was checked
		m.ex.cur.kill()
	}
	if kind == hub.ShardChannel && m.ex.instance.lacksChannel(name) { // the same for its slot
		m.ex.cur.noteLostChannel()
	}
}

func (m messages) Unsubscribe(kind hub.Kind, name string) {
	s := m.ex.cur
	expected := s.expectsMessages()
	m.Hub.Unsubscribe(s, &s.state.Subscriptions, kind, name)
	if !m.ex.inside { // a message must not stand inside the reply of EXEC
		s.takeMail(&m.ex.out, expected)
	}
}

func (m messages) UnsubscribeAll() {
	m.Leave(m.ex.cur, &m.ex.cur.state.Subscriptions)
	m.ex.cur.takeMail(&m.ex.out, true)
}

func (m messages) Publish(kind hub.Kind, channel, payload []byte) (receivers int) {
	if m.ex.ctx.Copies { // the memory of a script is used again before its messages are sent
		own := slices.Concat(channel, payload)
		channel, payload = own[:len(channel)], own[len(channel):]
		m.ex.publishedBytes += int64(len(own) + publishedOverheadBytes)
	}
	if m.ex.inside {
		m.ex.published = append(m.ex.published, published{kind, channel, payload})
		return m.Receivers(kind, channel)
	}
	return m.ex.instance.publish(kind, channel, payload, m.ex.cur.need)
}

// publish sends the messages of a transaction of s, which is in the log now.
func (ex *Executor) publish(s *Session) {
	for _, p := range ex.published {
		ex.instance.publish(p.kind, p.channel, p.payload, s.need)
	}
	clear(ex.published)
	if cap(ex.published) > keptKeys {
		ex.instance.trim.Dropped(ex.publishedBytes)
		ex.published = nil
	}
	ex.published, ex.publishedBytes = ex.published[:0], 0
}

// publish sends a message to the subscribers of all nodes. It returns how many of this one get it.
func (c *Instance) publish(kind hub.Kind, channel, payload []byte, need journal.LSN) (receivers int) {
	if c.Cluster != nil {
		c.Cluster.Publish(kind, channel, payload, need)
	}
	return c.hub.Publish(kind, channel, payload, need)
}

// HasSubscribers tells whether a client of this node would get a message.
func (c *Instance) HasSubscribers(kind hub.Kind, channel []byte) bool {
	return c.hub.Receivers(kind, channel) > 0
}

// DeliverMessage passes a message of another node of the cluster on to the subscribers.
func (c *Instance) DeliverMessage(kind hub.Kind, channel, payload []byte) {
	c.hub.Publish(kind, channel, payload, 0)
}
