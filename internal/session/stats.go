package session

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/notify/hub"
)

// Stats counts the keys and bytes of the whole store, so the reply waits for everything
// appended so far (I5).
func (h host) Stats() *command.Stats {
	h.ex.tally.Publish(h.ex.tx)
	st := h.ex.instance.Server.Stats(h.ex.nowMilli)
	h.ex.observeAll(st.Log.LastLSN)
	return st
}

// AddStats fills in what INFO tells about clients, commands and the counters.
func (c *Instance) AddStats(st *command.Stats) {
	st.Clients.Max, st.Clients.IdleBufferBytes = int64(c.Tunables().MaxClients), c.requests.IdleBytes()
	st.RedisVersion, st.Traffic.Percentiles = c.Tunables().RedisVersion, c.Tunables().Percentiles
	st.Clients.BlockingKeys, st.Clients.WatchedKeys = c.keyWaits.Count(), c.watches.Count()
	st.PubSub.Channels, st.PubSub.Patterns = int64(c.hub.Count(hub.Channel)), int64(c.hub.Count(hub.Pattern))
	st.Clients.Tracking, st.Clients.Watching = c.caches.Size(), c.watches.Watchers()
	st.PubSub.ShardChannels = int64(c.hub.Count(hub.ShardChannel))
	if c.Cluster != nil {
		v := c.Cluster.View()
		st.Cluster = &v
		if c.Groups != nil && !c.Engine.Loading() && c.Engine.Store.Ownership() != nil {
			st.Groups = command.CountGroups(v, c.Groups.Report())
		}
	}
	st.Slots = c.Tunables().OnlyNode != nil || st.Cluster != nil && st.Cluster.Slots
	c.scripts.AddStats(&st.Scripts)
	st.Scripts.Libraries = c.Engine.Store.LibraryStats()
	c.clients.addStats(st)
	c.totals.AddStats(st)
}

func (r *registry) addStats(st *command.Stats) {
	st.Clients.Blocked, st.Clients.Timed = r.waiting.Load(), r.timed.Load()
	all := r.all()
	st.Clients.Connected = int64(len(all))
	for _, c := range all {
		p := c.lastShown()
		st.Clients.PeakInputBytes = max(st.Clients.PeakInputBytes, int64(p.input))
		st.Clients.PeakOutputBytes = max(st.Clients.PeakOutputBytes, int64(p.outputLen))
		st.Clients.MemoryBytes += int64(sessionBytes + p.input + p.inputFree + p.outputCap)
		if p.subscribed() {
			st.Clients.Subscribed++
		}
	}
}
