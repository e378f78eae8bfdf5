package session

import (
	"net/netip"
	"time"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/session/buffers"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// host is what command handlers can ask of the server. There is one for each executor.
type host struct{ ex *Executor }

func (ex *Executor) host() command.Host {
	h := host{ex}
	return command.Host{
		Clients: h, Access: h, Config: h, Process: h, Snapshots: ex.instance.Server, Log: h, Room: h, Transactions: h, Scripts: scriptHost{ex}, PubSub: messages{&ex.instance.hub, ex},
		Tracking: ex.instance.caches, Users: ex.instance.Users, SlowLog: &ex.instance.slowLog, Delays: &ex.instance.delays, Cluster: ex.instance.Cluster,
		Random64: ex.rnd.Uint64, Outages: &ex.instance.outages, Challenges: &ex.instance.challenges,
		Groups: ex.instance.Groups, Searches: h,
	}
}

func (h host) Each(f func(ci *command.ClientInfo)) {
	for _, s := range h.ex.instance.clients.all() {
		ci := h.describe(s)
		f(&ci)
	}
}

// describe returns the present state of the executor's own session, and the last shown
// state of all others.
func (h host) describe(s *Session) command.ClientInfo {
	if s == h.ex.cur && h.ex.path != InCoroutine { // a loop has the output of a session with a script
		s.out, s.pieces, s.lentBytes = h.ex.out.Buf, h.ex.out.Pieces, h.ex.out.LentBytes
		s.lastCmd, s.metaChanged = h.ex.ctx.Cmd, true
		s.mu.Lock()
		s.Show()
		s.mu.Unlock()
	}
	ci := s.info(h.ex.nowMilli)
	if s == h.ex.cur {
		for _, arg := range h.ex.ctx.Args {
			ci.ArgvMem += len(arg)
		}
	}
	return ci
}

func (h host) Own() command.ClientInfo { return h.describe(h.ex.cur) }

func (h host) Kill(ids []int64, self int64) int {
	killed := 0
	for _, id := range ids {
		if id == self {
			continue
		}
		if s := h.ex.instance.clients.get(id); s != nil && s.kill() {
			killed++
		}
	}
	return killed
}

func (h host) Unblock(id int64, withError bool) bool {
	s := h.ex.instance.clients.get(id)
	return s != nil && s.unblock(withError)
}

func (h host) Get(patterns []string) [][2]string {
	if c := h.ex.instance.Config; c != nil {
		return c.Get(patterns)
	}
	return nil
}

func (h host) Set(pairs [][2]string) error {
	c := h.ex.instance.Config
	if c == nil {
		return command.Error("ERR the server runs without a configuration")
	}
	err := c.Set(pairs)
	h.ex.tun = h.ex.instance.Tunables() // the rest of the pipeline runs under the new values
	h.ex.tuneCommands()
	return err
}

func (h host) Rewrite() error {
	if c := h.ex.instance.Config; c != nil {
		return c.Rewrite()
	}
	return command.Error("ERR The server is running without a config file")
}

func (h host) ResetStats() {
	h.ex.tally.Publish(h.ex.tx)
	h.ex.instance.totals.Reset()
	h.ex.instance.scripts.ResetStats()
	h.ex.instance.Server.ResetStats()
}

func (h host) PurgeMemory() {
	h.ex.instance.trim.Dropped(buffers.TrimBytes + h.ex.instance.requests.Clear())
	h.ex.instance.Server.PurgeMemory()
}

func (h host) Warn(text string) { h.ex.instance.Logf(loglevel.Warning, "%s", text) }

func (h host) WarnOfSweep(text string) {
	const minuteNano = 60_000_000_000
	next, now := &h.ex.instance.nextSweepWarningNano, h.ex.instance.Engine.Clock.MonoNano()
	if due := next.Load(); now >= due && next.CompareAndSwap(due, now+minuteNano) {
		h.Warn(text)
	}
}

func (h host) Shutdown(m command.ShutdownMode) (refused func() bool, err error) {
	return h.ex.instance.Server.Shutdown(m)
}

func (h host) SleepMilli(ms int64) { time.Sleep(time.Duration(ms) * time.Millisecond) }

func (h host) DebugEnabled() bool {
	switch h.ex.tun.DebugCommand {
	case "yes":
		return true
	case "local":
		return h.ex.cur.local()
	}
	return false
}

// local returns true if the client is on this machine.
func (c *client) local() bool {
	if c.unixSocket {
		return true
	}
	ap, err := netip.ParseAddrPort(c.addr)
	return err == nil && ap.Addr().Unmap().IsLoopback()
}

func (h host) UnixMicro() int64 { return h.ex.nowMicro }

func (h host) StampMicro() int64 {
	clock := h.ex.instance.Engine.Clock
	if !h.ex.ctx.Copies {
		return clock.Stamp(h.ex.nowMicro)
	}
	run := &h.ex.instance.scriptRun
	if run.stampMicro == 0 {
		run.stampMicro = clock.Stamp(h.ex.nowMicro)
	}
	return run.stampMicro
}

func (h host) Synced() journal.LSN { return h.ex.instance.Engine.Synced() }

// Last returns the LSN of the last record. It also makes the reply wait for everything appended so far, because its
// caller reports on the whole store (I5).
func (h host) Last() journal.LSN {
	last := h.ex.instance.Engine.Last()
	h.ex.observeAll(last)
	return last
}

func (ex *Executor) observeAll(last journal.LSN) {
	if ex.loading {
		return // a former leader is discarding its last records, which never become durable
	}
	ex.observed = max(ex.observed, last)
	if ex.cur != nil {
		ex.cur.need = max(ex.cur.need, last)
	}
}
