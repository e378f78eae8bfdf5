package upstream

import (
	"context"
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// The payment's connection ends without a receipt. Then the gateway dials until it knows what is at the address.
func TestWhatConfirmsAMissingReceipt(t *testing.T) {
	type dialed func(f *fake, w *wire) error
	refused := func(*fake, *wire) error { return errRefused }
	failing := func(op string, err error) dialed {
		return func(*fake, *wire) error { return &net.OpError{Op: op, Err: err} }
	}
	noHandshake := failing("read", syscall.ECONNRESET)
	for name, c := range map[string]struct {
		failure behaviour
		dials   []dialed
		again   bool
	}{
		"the port has gone with the close":     {closing, []dialed{refused}, false},
		"the port has gone with a reset":       {resetting, []dialed{refused}, true},
		"the port has outlived the connection": {closing, []dialed{noHandshake, refused}, true},
		"the socket has gone":                  {resetting, []dialed{failing("dial", syscall.ENOENT)}, true},
		"the service stays up":                 {resetting, nil, false},
		"the network has failed":               {resetting, []dialed{failing("dial", syscall.ETIMEDOUT), failing("dial", syscall.EHOSTUNREACH)}, false},
		"another request has met Go":           {resetting, []dialed{refused, func(f *fake, _ *wire) error { f.once.note(func(f *findings) { f.greeted(golang) }); return nil }}, false},
		"the next server speaks HTTP/2":        {resetting, []dialed{refused, func(_ *fake, w *wire) error { w.http2 = true; return nil }}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake(t, false, likeGunicorn)
			call := newCall(t.Context(), f.once, "a")
			call.Connect()
			dial, dials := f.once.transport.DialContext, c.dials
			f.once.transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				if err == nil && len(dials) > 0 {
					err, dials = dials[0](f, ctx.Value(wireKey{}).(*wire)), dials[1:]
				}
				return conn, err
			}
			f.next <- c.failure
			if _, err := drive(call, granted{}); c.again {
				require.NoError(t, err)
				require.EqualValues(t, 1, f.runs.Load())
			} else {
				requireUnknown(t, err)
				require.Zero(t, f.runs.Load())
			}
		})
	}
}

// The only worker may be running the very request whose receipt was lost.
func TestABusyServiceIsNotDown(t *testing.T) {
	inBubble(t, likeGunicorn, func(t *testing.T, f *fake) {
		busy := after(func(f *fake, _ net.Conn) { f.become(likeGunicorn) }, silent)
		f.next <- after(func(f *fake, _ net.Conn) { f.become(busy) }, closing)
		err := send(f.once, "a")
		requireUnknown(t, err)
		require.ErrorContains(t, err, "set upstream-receipt: true")
	})
}

func TestOnlyAResetOfAUnixSocketShowsThatTheHeadWasNotRead(t *testing.T) {
	for name, c := range map[string]struct {
		f      *fake
		end    ending
		proven bool
	}{
		"a reset of a socket": {newFakeOnSocket(t, likeGunicorn), endedByReset, true},
		"a close of a socket": {newFakeOnSocket(t, likeGunicorn), endedByClose, false},
		"a reset over TCP":    {newFake(t, false, likeGunicorn), endedByReset, false},
	} {
		doubt := c.f.once.confirm(newCall(t.Context(), c.f.once, "a").Request, c.end)
		require.Equal(t, c.proven, doubt == nil, name)
	}
}

func TestAMissingReceiptIsEnoughIfTheUserVouchesForTheHandlers(t *testing.T) {
	f := newFake(t, false, likeGunicorn)
	f.once.options.Receipt = new(true)
	f.next <- closing
	pay(t, f.once)
	require.EqualValues(t, 1, f.runs.Load())
}

func TestAnIdleConnectionLosesItsReceiptsWithTheTrust(t *testing.T) {
	inBubble(t, likeGthread, func(t *testing.T, f *fake) {
		pay(t, f.once)
		f.next <- answering(nil, "HTTP/1.1 200 OK\r\nServer: other\r\nContent-Length: 0\r\n\r\n")
		pay(t, f.once)
		before := f.expects.Load()
		pay(t, f.once)
		require.Equal(t, before, f.expects.Load())
	})
}

// A server without receipts may still share the address, and would run a payment twice.
func TestAReloadKeepsADistrustOfReceipts(t *testing.T) {
	for name, c := range map[string]struct {
		before, after *bool
		asks          bool
	}{
		"not set":         {nil, nil, false},
		"turned on":       {new(true), new(true), false},
		"just turned on":  {new(false), new(true), true},
		"just turned off": {new(true), new(false), false},
	} {
		f := newFake(t, false, likeGunicorn)
		onceWith := func(receipt *bool) *Once {
			return newOnce(t, f.once.service, Options{Probe: true, Receipt: receipt, Log: f.once.options.Log})
		}
		before, next := onceWith(c.before), onceWith(c.after)
		before.note(func(f *findings) { f.greeted(golang) })
		next.LearnFrom(before)
		pay(t, next)
		require.Equal(t, c.asks, f.expects.Load() > 0, name)
	}
}
