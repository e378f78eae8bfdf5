package leader

import (
	"context"
	"strconv"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/shard/slot"
)

// UseCluster is the advice for a client of one node that has met keys of another one.
const UseCluster = "Use a cluster client, or a URL that begins with redis+cluster://"

// Slots is the number of hash slots.
const Slots = slot.Count

// tags has the least number whose digits are in each slot.
var tags = sync.OnceValue(func() *[Slots]uint32 {
	var all [Slots]uint32
	var digits []byte
	for n, lacking := uint32(1), Slots; lacking > 0; n++ {
		digits = strconv.AppendUint(digits[:0], uint64(n), 10)
		if at := &all[slot.Of(digits)]; *at == 0 {
			*at, lacking = n, lacking-1
		}
	}
	return &all
})

// Tag returns a hash tag for a slot, with its braces. go-redis finds a node only by a key.
func Tag(slot int) string {
	if slot == 0 { // most clients need no other one, and so no table
		return "{3560}"
	}
	return "{" + strconv.Itoa(int(tags()[slot])) + "}"
}

// SlotOf returns the slot of a key.
func SlotOf(key string) int { return int(slot.Of([]byte(key))) }

// Of returns the node to which rdb sends this key. That is rdb itself, unless it is a cluster client.
func Of(ctx context.Context, rdb redis.UniversalClient, key string) (redis.UniversalClient, error) {
	cluster, ok := rdb.(*redis.ClusterClient)
	if !ok {
		return rdb, nil
	}
	node, err := cluster.MasterForKey(ctx, key)
	if err != nil {
		return nil, err
	}
	return node, nil
}

// reload makes a cluster client read the slots, and waits for that. After a failure it keeps those that it has.
func reload(ctx context.Context, cluster *redis.ClusterClient) {
	_ = cluster.ForEachMaster(ctx, func(context.Context, *redis.Client) error { return nil })
}

// ended keeps go-redis from the network.
var ended = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// GroupOf names the group that has a key, so that a client can keep the trouble of one group from the others (E6).
// The name is "" for the group with slot 0, and so always with one group. Otherwise it is the address of the
// leader, as far as rdb knows. GroupOf does not wait, and rdb may be nil.
func GroupOf(rdb redis.UniversalClient, key string) string {
	cluster, ok := rdb.(*redis.ClusterClient)
	if !ok {
		return ""
	}
	first, err := cluster.MasterForKey(ended, Tag(0))
	if err != nil {
		return ""
	}
	node, err := cluster.MasterForKey(ended, key)
	if err != nil || node == first {
		return ""
	}
	return node.Options().Addr
}

// Groups returns GroupOf for one client, which puts this prefix before each key.
func Groups(rdb redis.UniversalClient, prefix string) func(key string) string {
	return func(key string) string { return GroupOf(rdb, prefix+key) }
}
