package main

import (
	"errors"
	"strings"

	"github.com/hapaxkv/hapax/bench/load"
)

// keySet is what a server holds before a load: strings, or completed operations.
type keySet struct {
	prefix      string
	keys, bytes int
	size        int // of collections, whose elements are the keys
}

const (
	keyPrefix       = "key:"
	operationPrefix = "order:"
	messagePrefix   = "message:"
	hashPrefix      = "hash:"
	setPrefix       = "set:"
	listPrefix      = "list:"
	sortedPrefix    = "zset:"
	streamPrefix    = "stream:"
)

// fresh says whether every repetition begins without keys.
func (w *row) fresh() bool {
	return w.does == begins || w.does == operations || w.does == claims || w.does == ownCommand || w.paired()
}

// paired says whether two requests make one operation.
func (w *row) paired() bool { return w.does == idemPairs || w.does == dedupPairs }

// needs is what a server must hold.
func (w *row) needs() keySet {
	if w.does == replays {
		return keySet{prefix: operationPrefix, keys: w.keys, bytes: w.bytes}
	}
	return keySet{prefix: w.prefix, keys: w.keys, bytes: w.bytes}
}

// prepare fills the server, unless it holds what the row needs.
func (p *process) prepare(w *row) error {
	if w.does == scripts {
		return errors.Join(p.flush(), p.loadScript(w.eval.name, w.eval.text))
	}
	if w.fresh() {
		return p.flush()
	}
	set := w.needs()
	if p.holds == set {
		return nil
	}
	if err := p.flush(); err != nil {
		return err
	}
	commands := []load.Command{load.NewCommand("SET", set.prefix+load.Number, sized(set.bytes))}
	if set.prefix == operationPrefix {
		commands = []load.Command{p.begin(fingerprint), p.complete(set.bytes)}
	}
	for _, c := range commands {
		if err := p.fill(set.keys, set.bytes, c.Each(load.Fresh(0, 0, 1), load.Want{})); err != nil {
			return err
		}
	}
	p.holds = set
	return nil
}

// source adds one element after the other.
func (s keySet) source() load.Source {
	verb := map[string]string{hashPrefix: "HSET", setPrefix: "SADD", listPrefix: "RPUSH", sortedPrefix: "ZADD", streamPrefix: "XADD"}[s.prefix]
	want := load.Want{Head: "1"}
	if verb == "RPUSH" || verb == "XADD" { // they reply with the length, or an id
		want = load.Want{}
	}
	return load.Elements{Prefix: s.prefix, Collections: max(1, s.keys/s.size)}.Each(verb, load.Fresh(0, 0, 1), 0, want)
}

func (p *process) fillCollections(s keySet) error { return p.fill(s.keys, 0, s.source()) }

func sized(bytes int) string { return strings.Repeat("x", bytes) }

// command is what the row asks for, or most of it.
func (p *process) command(w *row) load.Command {
	switch {
	case w.does == ownCommand:
		return load.NewCommand(w.args...)
	case w.does == claims:
		return p.claim()
	case w.does != values:
		return p.begin(fingerprint)
	case w.reads > 0:
		return load.NewCommand("GET", w.prefix+load.Number)
	}
	return load.NewCommand("SET", w.prefix+load.Number, sized(w.bytes))
}

// group is the row's load.
func (r *run) group(p *process, w *row) load.Group {
	p.begun += 1_000_000_000 // more than any load begins
	first := p.begun
	command := p.command(w)
	set := load.NewCommand("SET", w.prefix+load.Number, sized(w.bytes))
	whole := load.Operations{Begin: command, Other: p.begin(otherFingerprint), Complete: p.complete(w.bytes), Replies: p.replies(w.bytes)}
	return load.Group{Clients: w.clients, Pipeline: w.pipeline, New: func(i int) load.Source {
		seed := uint64(i)
		fresh, old := load.Fresh(first, i, w.clients), load.Uniform(w.keys, seed)
		switch w.does {
		case scripts:
			return w.eval.source(p, i)
		case begins:
			return command.Each(fresh, whole.Acquired)
		case claims:
			return command.Each(fresh, load.Want{Head: "claimed", Bytes: len("claimed") + len(owner)})
		case operations:
			return whole.Source(fresh, max(w.pipeline, 1), seed)
		case idemPairs:
			return load.Pairs([]load.Pair{{Begin: command, End: whole.Complete}}, whole.Acquired, whole.Saved, fresh, max(w.pipeline, 1))
		case dedupPairs:
			return load.Pairs([]load.Pair{held(operationPrefix+load.Number, fingerprint, owner, sized(w.bytes))}, claimed, accepted, fresh, max(w.pipeline, 1))
		case ownCommand:
			return command.Each(fresh, load.Want{})
		case replays:
			return command.Each(old, whole.Completed)
		}
		return load.Mixed(w.reads, command.Each(old, load.Want{Bytes: w.bytes}), set.Each(old, load.Want{Head: "OK"}), seed)
	}}
}

// plan is the row's load for the length of a repetition.
func (r *run) plan(p *process, w *row) load.Plan {
	seconds := r.units(1)
	plan := load.Plan{Warmup: seconds / 5, Duration: seconds, Groups: []load.Group{r.group(p, w)}}
	plan.Addr, plan.TLS = p.forClients()
	return plan
}

// drive runs a load and measures the server. Rate and latencies are those of the
// first group.
func (p *process) drive(plan load.Plan) (figures, []load.Result, error) {
	m, also := meter{p: p}, plan.Begin
	plan.Begin, plan.End = func() {
		m.begin()
		if also != nil {
			also()
		}
	}, m.end
	all, err := load.Run(plan)
	if err != nil {
		return nil, nil, err
	}
	var requests int64
	for _, g := range all {
		requests += g.Requests
	}
	f, err := m.figures(requests)
	if err != nil {
		return nil, nil, err
	}
	f[metricRate], f[metricMax] = all[0].Rate(), all[0].Milli(1)
	f[metricP50], f[metricP99], f[metricP999] = all[0].Milli(0.5), all[0].Milli(0.99), all[0].Milli(0.999)
	return f, all, nil
}

// once is one repetition of a row.
func (r *run) once(p *process, w *row) (figures, error) {
	if err := p.prepare(w); err != nil {
		return nil, err
	}
	plan := r.plan(p, w)
	if w.redisBenchmark {
		return p.underRedisBenchmark(w, r.seconds)
	}
	f, _, err := p.drive(plan)
	if err == nil && w.paired() {
		f[metricRate], f[metricCPU] = f[metricRate]/2, f[metricCPU]*2
	}
	return f, err
}
