package upstream

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestProbesLeaveTheTokensOfAServiceThatShedsLoad(t *testing.T) {
	for _, bucket := range []limit{{503, 5, 1, 200 * time.Millisecond}, {503, 5, 5, time.Second}} {
		inBubble(t, bucket.before(likeUvicorn)(), func(t *testing.T, f *fake) {
			for range 200 {
				pay(t, f.once)
				time.Sleep(100 * time.Millisecond)
			}
			require.GreaterOrEqual(t, f.runs.Load(), int64(95), "of about 100 tokens")
		})
	}
}

// stopping is a service that still accepts connections, but serves no new one. It would lose a payment.
func stopping(t *testing.T, f *fake) {
	t.Helper()
	closeIdle(f.once)
	f.become(closing)
	require.ErrorIs(t, send(f.once, "a"), errUnreachable)
}

// pauseProbes shows a limit: it refuses the probes of one payment, and passes that of the next.
func pauseProbes(t *testing.T, f *fake) {
	t.Helper()
	f.become(when(seenByApplication, refusing(503), likeUvicorn))
	pay(t, f.once)
	f.become(answering(likeUvicorn, empty(503)))
	pay(t, f.once)
}

func TestThePauseOfProbesEnds(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *fake){
		"after a second without a 503": func(t *testing.T, f *fake) {
			time.Sleep(sheddingTime / 2)
			pay(t, f.once)
			time.Sleep(sheddingTime / 2)
		},
		"at a restart": func(t *testing.T, f *fake) {
			f.down.Store(true)
			time.AfterFunc(time.Millisecond, func() { f.down.Store(false) })
			pay(t, f.once)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, likeUvicorn, func(t *testing.T, f *fake) {
				pauseProbes(t, f)
				f.become(likeUvicorn)
				end(t, f)
				stopping(t, f)
			})
		})
	}
}

func TestAProbeFromBeforeADrainPausesNothing(t *testing.T) {
	inBubble(t, likeUvicorn, func(t *testing.T, f *fake) {
		pay(t, f.once)
		closeIdle(f.once)
		f.become(after(func(*fake, net.Conn) { time.Sleep(2 * time.Millisecond) }, likeUvicorn))
		early := newCall(t.Context(), f.once, "a")
		go early.Connect()
		time.Sleep(time.Millisecond)
		f.become(refusing(503))
		pay(t, f.once)
		time.Sleep(2 * time.Millisecond)
		synctest.Wait()
		answerTo(t, early)
		stopping(t, f)
	})
}

func TestEach503ProlongsThePauseOfProbes(t *testing.T) {
	inBubble(t, likeUvicorn, func(t *testing.T, f *fake) {
		pauseProbes(t, f)
		before := f.probes.Load()
		for range 5 {
			time.Sleep(sheddingTime - 1)
			pay(t, f.once)
		}
		require.Equal(t, before, f.probes.Load())
	})
}
