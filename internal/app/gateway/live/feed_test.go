package live

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
)

var (
	errGone      = errors.New("the client is gone")
	errRunning   = errors.New("the client still waits")
	storedHeader = http.Header{"Tokens": {"7"}}
)

// stream is a feed that is being filled. Its methods return when nothing more happens, so call them in a synctest bubble.
type stream struct {
	*Feed
	first   *Reader
	disk    memory.Budget
	service *io.PipeWriter

	// The results of Fill.
	again     io.Reader
	sizeBytes int
	fileErr   error
}

func withStream(t *testing.T, test func(*testing.T, *stream)) {
	synctest.Test(t, func(t *testing.T) {
		s := &stream{}
		s.disk.SetMax(1 << 20)
		s.Feed, s.first = NewFeed(&memory.File{Disk: &memory.Share{Budget: &s.disk, Owner: &memory.Owner{}}})
		s.lapsed = func() bool { return false }
		body, service := io.Pipe()
		s.service = service
		go func() { s.again, s.sizeBytes, s.fileErr = s.Fill(body) }()
		test(t, s)
		s.close(nil)
		s.first.Close()
	})
}

func (s *stream) send(text string) {
	io.WriteString(s.service, text)
	synctest.Wait()
}

// close ends the service's body, normally if err is nil.
func (s *stream) close(err error) {
	s.service.CloseWithError(err)
	synctest.Wait()
}

func (s *stream) end(stored http.Header) {
	s.End(stored)
	synctest.Wait()
}

// client has only the bytes that were flushed.
type client struct {
	stall              sync.WaitGroup // delays each write
	writeErr, flushErr error
	leave              context.CancelFunc

	buffered, got string
	flushes       int
	stored        http.Header
	err           error
}

func (c *client) Write(p []byte) (int, error) {
	if c.stall.Wait(); c.writeErr != nil {
		return 0, c.writeErr
	}
	c.buffered += string(p)
	return len(p), nil
}

func (c *client) FlushError() error {
	c.got, c.flushes = c.buffered, c.flushes+1
	return c.flushErr
}

func (c *client) run(t *testing.T, read func(context.Context) error) *client {
	ctx, leave := context.WithCancel(t.Context())
	c.leave, c.err = leave, errRunning
	go func() { c.err = read(ctx) }()
	synctest.Wait()
	return c
}

func (s *stream) serveFirst(t *testing.T, c *client) *client {
	return c.run(t, func(ctx context.Context) error { return s.first.Send(ctx, c) })
}

func (s *stream) follow(t *testing.T, c *client) *client {
	r := s.join()
	require.NotNil(t, r)
	return c.run(t, func(ctx context.Context) (err error) {
		defer r.Close()
		c.stored, err = r.Follow(ctx, c)
		return err
	})
}

func (c *client) has(t *testing.T, text string, err error) {
	t.Helper()
	synctest.Wait()
	require.Equal(t, text, c.got)
	require.Equal(t, err, c.err)
}

func TestEachClientGetsEachByteWhenItArrives(t *testing.T) {
	withStream(t, func(t *testing.T, s *stream) {
		first := s.serveFirst(t, &client{})
		require.Equal(t, 1, first.flushes, "the head waits for the first event")
		s.send("a")
		follower := s.follow(t, &client{})
		first.has(t, "a", errRunning)
		follower.has(t, "a", errRunning)

		s.send(longText)
		s.close(nil)
		first.has(t, "a"+longText, nil)
		follower.has(t, "a"+longText, errRunning) // the stream is not stored yet
		require.NoError(t, s.fileErr)
		require.Equal(t, 1+len(longText), s.sizeBytes)
		require.Equal(t, s.sizeBytes, s.SizeBytes())
		require.NoError(t, iotest.TestReader(s.again, []byte("a"+longText)))

		late := s.follow(t, &client{})
		s.end(storedHeader)
		for _, c := range []*client{follower, late} {
			c.has(t, "a"+longText, nil)
			require.Equal(t, storedHeader, c.stored)
		}
	})
}

func TestAFollowerBreaksIfTheStreamIsNotStored(t *testing.T) {
	withStream(t, func(t *testing.T, s *stream) {
		follower := s.follow(t, &client{})
		s.send("half")
		s.close(io.ErrUnexpectedEOF)
		_, err := io.ReadAll(s.again)
		require.Equal(t, io.ErrUnexpectedEOF, err, "the attempt would store half a stream")
		require.Zero(t, s.sizeBytes, "a broken stream would wait for memory")
		s.end(nil)
		follower.has(t, "half", ErrNotStored)
	})
}

func TestASlowClientDelaysNobodyAndStillGetsEverything(t *testing.T) {
	withStream(t, func(t *testing.T, s *stream) {
		slow := &client{}
		slow.stall.Add(1)
		s.follow(t, slow)
		first := s.serveFirst(t, &client{})
		for _, part := range []string{"a", "b", "c"} {
			s.send(part)
		}
		s.close(nil)
		first.has(t, "abc", nil)
		s.end(storedHeader)
		s.end(nil) // as the cleanup of each request does
		s.first.Close()
		require.NotZero(t, s.disk.UsedBytes())

		slow.stall.Done()
		slow.has(t, "abc", nil)
		require.Equal(t, storedHeader, slow.stored)
		require.Zero(t, s.disk.UsedBytes(), "the last client frees the file")
	})
}

func TestAClientThatIsGoneStopsOnlyItself(t *testing.T) {
	withStream(t, func(t *testing.T, s *stream) {
		noWrite, noFlush := s.follow(t, &client{writeErr: errGone}), s.follow(t, &client{flushErr: errGone})
		inSilence, atTheEnd, staying := s.follow(t, &client{}), s.follow(t, &client{}), s.follow(t, &client{})
		noFlush.has(t, "", errGone)
		s.send("a")
		noWrite.has(t, "", errGone)
		inSilence.leave()
		inSilence.has(t, "a", context.Canceled)
		s.send("b")
		s.close(nil)
		atTheEnd.leave()
		atTheEnd.has(t, "ab", context.Canceled)
		s.end(storedHeader)
		staying.has(t, "ab", nil)
	})
}

func TestAFullFileLosesNoByteButBreaksTheFollowers(t *testing.T) {
	withStream(t, func(t *testing.T, s *stream) {
		first, follower := s.serveFirst(t, &client{}), &client{}
		follower.stall.Add(1)
		s.follow(t, follower)
		s.send("a")
		for _, caller := range []string{"ann", "bob"} { // one caller cannot use up a budget
			(&memory.Share{Budget: &s.disk, Owner: &memory.Owner{Caller: caller}}).Force(1 << 30)
		}
		s.send("b")
		require.ErrorIs(t, s.fileErr, memory.ErrFull)
		require.Equal(t, -1, s.sizeBytes)
		first.has(t, "a", nil)
		require.Equal(t, 1, s.SizeBytes(), "the first client gets the rest from here on")
		require.Nil(t, s.join())

		go func() {
			io.WriteString(s.service, "c")
			s.service.Close()
		}()
		all, err := io.ReadAll(s.again)
		require.NoError(t, err)
		require.Equal(t, "abc", string(all))
		s.end(storedHeader)
		follower.stall.Done()
		follower.has(t, "a", ErrNotStored)
	})
}

func TestNobodyJoinsAFeedWhoseFileIsClosed(t *testing.T) {
	withStream(t, func(t *testing.T, s *stream) {
		s.close(nil)
		s.first.Close()
		require.Nil(t, s.join())
	})
}

func TestWithoutATemporaryDirectoryNobodyJoinsAndNoByteIsLost(t *testing.T) {
	t.Setenv("TMPDIR", os.DevNull)
	f, first := NewFeed(&memory.File{})
	defer first.Close()
	var lobby Lobby
	withdraw := lobby.Publish(Name{}, f, http.StatusOK, nil, func() bool { return false })
	defer withdraw()
	require.Empty(t, lobby.feeds)

	again, _, fileErr := f.Fill(strings.NewReader("abc"))
	require.Error(t, fileErr)
	require.NoError(t, iotest.TestReader(again, []byte("abc")))
	require.NoError(t, first.Send(t.Context(), &client{}))
}
