package clusterops

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// membersOfOlderNode asks a node of v0.5 or earlier, whose INFO does not list the members. Such a node does not tell
// who votes. Counting all as voters makes the majority too large, and never too small.
func (t *Tool) membersOfOlderNode(ctx context.Context, address string, info fields) ([]member, error) {
	list := t.sentinelMembers
	if info["cluster_enabled"] == "1" {
		list = t.shardMembers
	}
	members, err := list(ctx, address)
	if err != nil {
		return nil, err
	}
	self, err := t.ask(ctx, address, "cluster", "myid")
	if err != nil {
		return nil, err
	}
	for i := range members {
		m := &members[i]
		m.votes, m.myself = true, m.id == parseID(fmt.Sprint(self))
		for _, f := range info.list("slave") {
			if f.address() == m.address {
				m.up, m.current, m.offset = true, true, f.number("offset")
			}
		}
	}
	return members, nil
}

func (t *Tool) sentinelMembers(ctx context.Context, address string) (members []member, err error) {
	reply, err := t.ask(ctx, address, "sentinel", "masters")
	if err != nil {
		return nil, err
	}
	masters := fieldsOfEach(reply)
	if len(masters) == 0 {
		return nil, errors.New("it has just lost its leader")
	}
	reply, err = t.ask(ctx, address, "sentinel", "replicas", masters[0]["name"])
	for _, f := range slices.Concat(masters, fieldsOfEach(reply)) {
		members = append(members, member{id: parseID(f["runid"]), address: f.address()})
	}
	return members, err
}

// fieldsOfEach reads an array whose elements are arrays of names and values.
func fieldsOfEach(reply any) (all []fields) {
	elements, _ := reply.([]any)
	for _, element := range elements {
		pairs, _ := element.([]any)
		f := fields{}
		for i := 1; i < len(pairs); i += 2 {
			f[fmt.Sprint(pairs[i-1])] = fmt.Sprint(pairs[i])
		}
		all = append(all, f)
	}
	return all
}

// shardMembers returns the nodes in CLUSTER NODES that have the same master as the node that answers.
func (t *Tool) shardMembers(ctx context.Context, address string) ([]member, error) {
	reply, err := t.ask(ctx, address, "cluster", "nodes")
	byMaster, own := map[string][]member{}, ""
	for line := range strings.Lines(fmt.Sprint(reply)) {
		var id, addresses, flags, master string
		_, _ = fmt.Sscan(line, &id, &addresses, &flags, &master) // a line without an address is left out below
		forClients, _, _ := strings.Cut(addresses, "@")
		colon := strings.LastIndex(forClients, ":") // an IPv6 address has no brackets here
		if colon < 0 {
			continue
		}
		if master == "-" {
			master = id
		}
		if strings.HasPrefix(flags, "myself") {
			own = master
		}
		byMaster[master] = append(byMaster[master], member{id: parseID(id), address: net.JoinHostPort(forClients[:colon], forClients[colon+1:])})
	}
	return byMaster[own], err
}
