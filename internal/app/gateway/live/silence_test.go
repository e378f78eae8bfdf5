package live

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheServicesSilenceCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, service := io.Pipe()
		body := LimitSilence(from, time.Minute, func(error) { from.Close() })
		for range 5 {
			time.Sleep(time.Hour) // the gateway does not read
			time.AfterFunc(time.Minute-time.Millisecond, func() { io.WriteString(service, ": ping\n\n") })
			_, err := body.Read(make([]byte, 100))
			require.NoError(t, err)
		}
		began := time.Now()
		_, err := body.Read(make([]byte, 100))
		require.ErrorIs(t, err, ErrSilent)
		require.Equal(t, time.Minute, time.Since(began))
	})
}

func TestAPauseOfTheProcessIsNoSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, service := io.Pipe()
		body := LimitSilence(from, time.Minute, func(error) { from.Close() }).(*silenceLimit)
		go func() {
			synctest.Wait()
			body.timer.Stop() // no timer runs in a paused process
			time.Sleep(time.Hour)
			body.tick()
			io.WriteString(service, "a")
		}()
		_, err := body.Read(make([]byte, 1))
		require.NoError(t, err)
	})
}

func TestALateTickOfAnEarlierReadBreaksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, service := io.Pipe()
		body := LimitSilence(from, time.Minute, func(error) { from.Close() }).(*silenceLimit)
		for range 2 * silenceTicks {
			body.tick() // between two reads
		}
		time.Sleep(time.Hour)
		go func() {
			synctest.Wait()
			body.tick()
			time.Sleep(time.Minute - time.Millisecond)
			io.WriteString(service, "a")
		}()
		_, err := body.Read(make([]byte, 1))
		require.NoError(t, err)
	})
}

// lateReader returns after a delay, although it was cancelled, as a connection does whose bytes were already there.
type lateReader struct {
	delay time.Duration
	err   error
}

func (r lateReader) Read([]byte) (int, error) {
	time.Sleep(r.delay)
	return 1, r.err
}

func TestOnlyAReadThatTheLimitHasEndedIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, r := range []lateReader{{time.Second, io.ErrUnexpectedEOF}, {time.Hour, nil}, {time.Hour, io.EOF}} {
			_, err := LimitSilence(io.NopCloser(r), time.Minute, func(error) {}).Read(make([]byte, 1))
			require.Equal(t, r.err, err)
		}
	})
}
