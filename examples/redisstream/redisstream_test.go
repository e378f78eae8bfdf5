//go:build integration

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/examples/internal/process"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const asProgram = "HAPAX_EXAMPLE_RUNS"

// TestMain runs the example program if a test has started this binary as a process.
func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// warehouse has a Redis server with the orders, and a Hapax server.
type warehouse struct {
	t     *testing.T
	rdb   *redis.Client
	redis string // path of its socket
	hapax string
}

func newWarehouse(t *testing.T) *warehouse {
	t.Helper()
	bin := testserver.Need(t, "redis-server")
	// A Unix socket's path must be short, which t.TempDir does not promise.
	dir, err := os.MkdirTemp("", "orders")
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket := filepath.Join(dir, "s")
	process.Start(t, exec.Command(bin, "--port", "0", "--unixsocket", socket, "--dir", dir, "--save", "")).
		Await("eady to accept connections")
	rdb := redis.NewClient(&redis.Options{Addr: socket, ReadTimeout: time.Minute})
	t.Cleanup(func() { rdb.Close() })
	return &warehouse{t: t, rdb: rdb, redis: socket, hapax: testserver.Start(t).Addr}
}

func (w *warehouse) add(order string) {
	w.t.Helper()
	require.NoError(w.t, w.rdb.XAdd(w.t.Context(), &redis.XAddArgs{
		Stream: stream, Values: map[string]any{"order": order},
	}).Err())
}

func (w *warehouse) station(name string, flags ...string) *process.Process {
	w.t.Helper()
	program, err := os.Executable()
	require.NoError(w.t, err)
	cmd := exec.Command(program, append(flags, "-station", name, "-redis", w.redis, "-hapax", w.hapax, "-lease", "1h")...)
	cmd.Env = append(os.Environ(), asProgram+"=1")
	return process.Start(w.t, cmd)
}

// redeliver makes the pending entry look as if its station had not finished it within a lease.
func (w *warehouse) redeliver() {
	w.t.Helper()
	pending, err := w.rdb.XPending(w.t.Context(), stream, group).Result()
	require.NoError(w.t, err)
	require.NoError(w.t, w.rdb.Do(w.t.Context(), "XCLAIM", stream, group, "gone", 0, pending.Lower, "IDLE", 2*time.Hour.Milliseconds()).Err())
}

func (w *warehouse) packedBy(order string) string {
	w.t.Helper()
	name, err := w.rdb.HGet(w.t.Context(), "parcel:"+order, "station").Result()
	require.NoError(w.t, err)
	return name
}

func (w *warehouse) wantAllAcknowledged() {
	w.t.Helper()
	pending, err := w.rdb.XPending(w.t.Context(), stream, group).Result()
	require.NoError(w.t, err)
	require.Zero(w.t, pending.Count)
}

// The sender gets no answer and adds an order again. Redis delivers both entries, the second
// one to another station.
func TestADuplicateIsNotPacked(t *testing.T) {
	t.Parallel()
	w := newWarehouse(t)
	w.add("42")
	first := w.station("first")
	first.Await("order 42: accepted")
	require.NoError(t, first.Stop())
	w.add("42")
	second := w.station("second")
	second.Await("order 42: duplicate")
	require.NoError(t, second.Stop())
	require.Equal(t, "first", w.packedBy("42"))
	w.wantAllAcknowledged()
}

func TestAKilledStationsOrderIsTakenOver(t *testing.T) {
	t.Parallel()
	w := newWarehouse(t)
	w.add("42")
	killed := w.station("killed", "-work", "1h")
	killed.Await("order 42: packing")
	killed.Kill()
	process.EndLeases(t, w.hapax)
	w.redeliver()
	next := w.station("next")
	next.Await("order 42: accepted")
	require.NoError(t, next.Stop())
	require.Equal(t, "next", w.packedBy("42"))
	w.wantAllAcknowledged()
}

// A station that still works keeps its order, although Redis delivers it again. A station that is stopped gives its
// order back.
func TestALongOrderStaysWhereItIs(t *testing.T) {
	t.Parallel()
	w := newWarehouse(t)
	w.add("42")
	slow := w.station("slow", "-work", "1h")
	slow.Await("order 42: packing")
	w.redeliver()
	other := w.station("other")
	other.Await("order 42: inflight")
	require.NoError(t, slow.Stop())
	slow.Await("order 42: abandoned")
	w.redeliver()
	other.Await("order 42: accepted")
}

// A station is delayed and writes after its successor. The fence reveals this, and the write is
// refused.
func TestALateStationWritesNothing(t *testing.T) {
	t.Parallel()
	w := newWarehouse(t)
	late := &station{name: "late", rdb: w.rdb, out: t.Output()}
	next := &station{name: "next", rdb: w.rdb, out: t.Output()}
	require.NoError(t, late.pack(t.Context(), "42", 7), "its lease runs")
	require.NoError(t, next.pack(t.Context(), "42", 8))
	require.ErrorIs(t, late.pack(t.Context(), "42", 7), errLate)
	require.Equal(t, "next", w.packedBy("42"))
}
