package main

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/bench/load"
	"github.com/hapaxkv/hapax/internal/shard/slot"
)

// clusterClient follows MOVED. It is slower than package load, which knows one server.
type clusterClient struct {
	owners      *[slot.Count]atomic.Pointer[string] // addresses, shared by all clients
	connections map[string]*connection
	longest     time.Duration // of a request, with its redirects
}

type connection struct {
	net.Conn
	replies *bufio.Reader
}

// payInCluster runs new operations in the cluster of p until meanwhile returns. Any error but MOVED ends the run.
func payInCluster(p *process, all payments, clients int, meanwhile func() error) (operations uint64, longest time.Duration, err error) {
	var owners [slot.Count]atomic.Pointer[string]
	for i := range owners {
		owners[i].Store(new(p.addr()))
	}
	var begun atomic.Uint64
	var stop atomic.Bool
	var running sync.WaitGroup
	errs, waits := make([]error, clients), make([]time.Duration, clients)
	for i := range clients {
		running.Go(func() {
			c := clusterClient{owners: &owners, connections: map[string]*connection{}}
			defer c.close()
			for first := true; errs[i] == nil && (first || !stop.Load()); first = false {
				n := p.begun + begun.Add(1) - 1
				errs[i] = c.pay(&all.pairs[n%responses], n)
			}
			waits[i] = c.longest
		})
	}
	err = meanwhile()
	stop.Store(true)
	running.Wait()
	p.begun += begun.Load()
	return begun.Load(), slices.Max(waits), cmp.Or(append(errs, err)...)
}

func (c *clusterClient) pay(pair *load.Pair, n uint64) error {
	begin := pair.Begin.Append(nil, n)
	key := begin[bytes.Index(begin, []byte(strings.TrimSuffix(longKey, load.Number))):][:len(longKey)]
	return errors.Join(c.send(slot.Of(key), begin), c.send(slot.Of(key), pair.End.Append(nil, n)))
}

func (c *clusterClient) send(slot uint16, request []byte) error {
	began := time.Now()
	defer func() { c.longest = max(c.longest, time.Since(began)) }()
	for addr := *c.owners[slot].Load(); ; c.owners[slot].Store(new(addr)) {
		reply, err := c.exchange(addr, request)
		switch words := strings.Fields(reply); {
		case err != nil:
			return err
		case words[0] == "-MOVED":
			addr = words[2]
		case reply == "+OK\r\n", reply == "$-1\r\n", reply == "acquired\r\n", reply == ":1\r\n":
			return nil
		default:
			return fmt.Errorf("%s answered %q", addr, reply)
		}
	}
}

// exchange returns the last line of a reply: a status, an error, nil, or an array with one word.
func (c *clusterClient) exchange(addr string, request []byte) (line string, err error) {
	to := c.connections[addr]
	if to == nil {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return "", err
		}
		to = &connection{conn, bufio.NewReader(conn)}
		c.connections[addr] = to
	}
	_, err = to.Write(request)
	for more := true; more && err == nil; more = strings.HasPrefix(line, "*") || strings.HasPrefix(line, "$") && line != "$-1\r\n" {
		line, err = to.replies.ReadString('\n')
	}
	return line, err
}

func (c *clusterClient) close() {
	for _, conn := range c.connections {
		conn.Close()
	}
}
