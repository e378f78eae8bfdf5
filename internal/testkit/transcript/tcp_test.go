package transcript

import (
	"context"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// tcp is a local Hapax that is reached through a real socket.
type tcp struct {
	*local
	addr string
	stop func() error
}

func startTCP(t *testing.T, o localOptions) *tcp {
	s := &tcp{local: newLocal(t, o)}
	s.serve()
	t.Cleanup(func() { require.NoError(t, s.stop()) })
	return s
}

func (s *tcp) serve() {
	require.NoError(s.t, s.srv.Listen())
	s.addr = s.srv.Addrs()[0].String()
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.srv.Serve(ctx) }()
	s.stop = func() error {
		cancel()
		err := <-served
		if closeErr := s.eng.Close(); err == nil {
			err = closeErr
		}
		return err
	}
}

func (s *tcp) Dial() (Conn, error) { return dial("tcp", s.addr) }

// Reopen starts the server again with the files that SIGKILL would leave.
func (s *tcp) Reopen() error {
	fs := s.fs.Kill()
	if err := s.stop(); err != nil {
		return err
	}
	s.fs = fs
	s.open()
	s.serve()
	return nil
}

var mayWait = regexp.MustCompile(`(?i)\b(B(L|R|Z)\w*(POP|MOVE)\w*|BLOCK|A?WAIT\w*|PAUSE|PURGE)\b`)

// needsRealTime reports whether time must pass by itself, so that a wait of the script can end.
func needsRealTime(s *Script) (waits bool) {
	for _, step := range s.Steps {
		if step.Kind == Advance {
			return false
		}
		waits = waits || slices.ContainsFunc(step.Commands, func(c Command) bool { return mayWait.MatchString(c.Text) })
	}
	return waits
}

// TestTCP runs every script over sockets, in both protocols, with one loop and
// with several, on epoll and on goroutines.
func TestTCP(t *testing.T) {
	forEachScript(t, func(t *testing.T, s *Script) {
		first := seedOf(t.Name())
		for i, o := range []localOptions{
			{shards: 4, loops: 1, backend: "epoll"},
			{shards: 4, loops: 4, backend: "epoll"},
			{shards: 4, loops: 1, backend: "epoll", plain: true},
			{shards: 4, loops: 1, backend: "goroutine"},
		} {
			// A usual run takes two of the four ways for each script.
			if !testsize.Long() && (first>>8+uint64(i))%4 >= 2 {
				continue
			}
			o.role = s.Role
			o.systemClock = needsRealTime(s)
			t.Run(fmt.Sprintf("%s%d-plain=%v", o.backend, o.loops, o.plain), func(t *testing.T) {
				if o.backend == "epoll" && runtime.GOOS != "linux" {
					t.Skip("epoll is Linux's")
				}
				inOneProto(t, s, first+uint64(i), func(t *testing.T, proto int) {
					target := startTCP(t, o)
					r := Runner{Target: target, Proto: proto, RealTime: o.systemClock}
					require.NoError(t, r.Run(s))
					require.NoError(t, target.checkReplay())
				})
			})
		}
	})
}
