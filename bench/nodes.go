package main

import (
	"errors"
	"net"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/bench/load"
)

// startNodes runs three servers of a contender that have the same data. It returns the one that
// accepts writes.
func startNodes(c contender, args ...string) (*process, error) {
	return startNodesApart(c, 0, args...)
}

// startNodesApart adds roundTrip to the messages between the nodes of Hapax.
func startNodesApart(c contender, roundTrip time.Duration, args ...string) (*process, error) {
	var ports, busPorts, announcedPorts, leaderPorts [3]string
	var relays [3]net.Listener
	var all []string
	for i := range ports {
		var err, busErr, leaderErr error
		ports[i], err = freePort()
		busPorts[i], busErr = freePort()
		leaderPorts[i], leaderErr = freePort()
		if err := errors.Join(err, busErr, leaderErr); err != nil {
			return nil, err
		}
		announcedPorts[i] = busPorts[i]
		if roundTrip > 0 {
			relays[i], err = net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				return nil, err
			}
			_, announcedPorts[i], _ = net.SplitHostPort(relays[i].Addr().String())
			go relayWithDelay(relays[i], "127.0.0.1:"+busPorts[i], roundTrip/2)
		}
		all = append(all, "127.0.0.1:"+ports[i]+"@"+announcedPorts[i])
	}
	var nodes []*process
	for i, port := range ports {
		dir, err := leftovers.tempDir()
		if err != nil {
			return nil, err
		}
		var group []string
		switch {
		case c.isHapax():
			group = []string{"--cluster-port", busPorts[i], "--cluster-announce-bus-port", announcedPorts[i], "--cluster-nodes", strings.Join(all, ",")}
		case i > 0:
			group = []string{"--replicaof", "127.0.0.1 " + ports[0]}
		default:
			group = []string{"--repl-diskless-sync-delay", "0"} // or it waits five seconds for more replicas
		}
		if c.name == hapax { // an older build does not know it
			group = append(group, "--leader-port", leaderPorts[i])
		}
		p, err := launch(c, dir, port, append(group, args...)...)
		if err != nil {
			return nil, err // the others are leftovers
		}
		p.leaderPort, p.relay = leaderPorts[i], relays[i]
		nodes = append(nodes, p)
	}
	return awaitNodes(nodes)
}

// awaitNodes returns the node that accepts writes when the others follow it.
func awaitNodes(nodes []*process) (*process, error) {
	for _, p := range nodes {
		if err := p.ready(); err != nil {
			return nil, err
		}
	}
	for range 1000 {
		for _, p := range nodes {
			if text, err := p.ask("INFO", "replication"); err == nil && strings.Contains(text, "role:master") &&
				strings.Count(text, "state=online") == len(nodes)-1 && (!p.isHapax() || strings.Contains(text, "min_slaves_good_slaves:2")) {
				for _, other := range nodes {
					if other != p {
						p.others = append(p.others, other)
					}
				}
				return p, nil
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	return nil, errors.New("the nodes did not find each other")
}

// waiting is the load on a server that does not wait for others by itself: the client asks for it
// with each batch.
func (w *row) waiting(set load.Command) load.Group {
	batch := max(w.pipeline, 1)
	wait := load.NewCommand("WAIT", "1", "0")
	return load.Group{Clients: w.clients, Pipeline: batch + 1, New: func(client int) load.Source {
		sets := set.Each(load.Uniform(w.keys, uint64(client)), load.Want{Head: "OK"})
		sent := 0
		return func(b []byte) ([]byte, load.Want) {
			if sent++; sent%(batch+1) == 0 {
				return wait.Append(b, 0), load.Want{}
			}
			return sets(b)
		}
	}}
}

// leaveOutWaits makes f figures about the other requests.
func (w *row) leaveOutWaits(f figures) {
	batch := float64(max(w.pipeline, 1))
	f[metricRate] *= batch / (batch + 1)
	f[metricCPU] *= (batch + 1) / batch
}
