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
