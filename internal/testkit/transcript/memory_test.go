package transcript

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// memory is a local Hapax without sockets. The test passes bytes in and out.
type memory struct{ *local }

func startMemory(t *testing.T, o localOptions) *memory {
	o.inline = true
	m := &memory{newLocal(t, o)}
	t.Cleanup(func() { require.NoError(t, m.eng.Close()) })
	return m
}

func (m *memory) Dial() (Conn, error) {
	return &memoryConn{s: m.srv.NewSession(), eng: m.eng, manual: m.manual}, nil
}

// Reopen starts the server again with the files that SIGKILL leaves.
func (m *memory) Reopen() error { return m.restart(m.fs.Kill()) }

// restart abandons the present server and starts a new one on fs.
func (m *memory) restart(fs *vfstest.Mem) error {
	if err := m.eng.Close(); err != nil {
		return err
	}
	m.fs = fs
	m.open()
	return nil
}

// timeoutMilli is the longest timeout of a blocked command in a script.
const timeoutMilli = 10

// memoryConn is a session for which the test plays the network.
type memoryConn struct {
	s      *session.Direct
	eng    *engine.Engine
	manual *clock.Manual
	out    []byte // received but not read yet
}

func (c *memoryConn) Send(b []byte) error {
	if err := c.s.Feed(b); err != nil && !errors.Is(err, session.ErrClosed) {
		return err
	}
	return c.s.Commit()
}

func (c *memoryConn) Receive() (Reply, error) {
	if err := c.s.Commit(); err != nil {
		return Reply{}, err
	}
	if err := c.finishSnapshots(); err != nil {
		return Reply{}, err
	}
	if c.s.Blocked() { // the script waits for a timeout
		c.manual.AdvanceMilli(timeoutMilli)
		if err := c.s.Commit(); err != nil {
			return Reply{}, err
		}
	}
	c.out = append(c.out, c.s.Output()...)
	r := bytes.NewReader(c.out)
	buffered := bufio.NewReader(r)
	switch rep, err := ReadReply(buffered); {
	case err == nil:
		c.out = c.out[len(c.out)-r.Len()-buffered.Buffered():]
		return rep, nil
	case errors.Is(err, errWire):
		return rep, err
	}
	switch {
	case len(c.out) > 0:
		return Reply{}, fmt.Errorf("half a reply: %q", c.out)
	case c.s.Closed():
		return Reply{}, io.EOF
	}
	return Reply{}, ErrNoReply
}

// finishSnapshots completes the snapshot that a blocked client waits for.
func (c *memoryConn) finishSnapshots() error {
	for turn := 0; c.s.Blocked() && (turn < 2 || c.purges()); turn++ { // another snapshot may have to end first
		for !c.eng.Snapshots.Step() {
		}
		c.s.Tick()
		if err := c.s.Commit(); err != nil {
			return err
		}
	}
	return nil
}

func (c *memoryConn) purges() bool { return c.eng.Purge.Status().Served < c.eng.Store.PurgeRequests() }

func (c *memoryConn) Close() error {
	c.s.Close()
	return nil
}

// TestMemory runs every script in memory with one, several and many shards.
func TestMemory(t *testing.T) {
	forEachScript(t, func(t *testing.T, s *Script) {
		for _, shards := range testsize.Of([]int{1, 16}, []int{1, 4, 16}) { // the other tests have 4
			t.Run(fmt.Sprintf("shards%d", shards), func(t *testing.T) {
				forEachProto(t, s, func(t *testing.T, proto int) {
					target := startMemory(t, localOptions{shards: shards, role: s.Role})
					r := Runner{Target: target, Proto: proto}
					require.NoError(t, r.Run(s))
					require.NoError(t, target.checkReplay())
				})
			})
		}
	})
}
