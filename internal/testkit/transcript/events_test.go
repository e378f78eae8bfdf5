//go:build integration

package transcript

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// eventsInOtherOrder are the commands whose events come in another order than in Redis.
var eventsInOtherOrder = map[string]string{
	"SMOVE": "it adds the member before it removes it, so that it cannot get lost when memory ends",
}

// consumersAsInRedis is the first version that creates a consumer at its first command, as Hapax does. Older ones
// wait until it gets an entry. So they have other consumers to create and to delete.
const consumersAsInRedis = "7.2"

func aboutConsumer(event string) bool { return strings.Contains(event, "consumer ") }

// TestEventsAsInRedis sends random commands to both servers, and compares the events of keys that
// they publish.
func TestEventsAsInRedis(t *testing.T) {
	seed := testsize.Seed(t)
	t.Run(fmt.Sprintf("seed%d", seed), func(t *testing.T) {
		redis, hapax := startOracle(t, "7.0"), startMemory(t, localOptions{shards: 4, systemClock: true})
		p := dialPair(t, "a", 2, hapax, redis)
		wanted, published := listen(t, redis, "EAn"), listen(t, hapax, "EAn")
		g := newGenerator(seed)
		g.watches = true // a SET with a deadline in the past is only del here; Redis says set, expire, expired
		seen, anyOrder := map[string]bool{}, false
		for range 3 * differentialSteps {
			args := g.next()
			h, r, _ := p.run(t, args)
			want, got := wanted(), published()
			if older(redis.version, consumersAsInRedis) {
				want, got = slices.DeleteFunc(want, aboutConsumer), slices.DeleteFunc(got, aboutConsumer)
			}
			if anyOrder = anyOrder || eventsInOtherOrder[strings.ToUpper(args[0])] != ""; anyOrder {
				slices.Sort(want)
				slices.Sort(got)
				anyOrder = p.queues // until EXEC
			}
			require.Equal(t, append([]string{}, want...), append([]string{}, got...), "%q\nhapax: %s\nredis: %s", args, h, r)
			for _, event := range want {
				seen[strings.Fields(event)[1]] = true
			}
		}
		require.Greater(t, len(seen), 20, "%v", seen)
	})
}

// A consumer has one event when it is created, also by a command that gets no entry, and one when it is deleted.
func TestEventsOfConsumers(t *testing.T) {
	check := func(t *testing.T, server Target) {
		c, err := server.Dial()
		require.NoError(t, err)
		defer c.Close()
		published := listen(t, server, "Et")
		f := func(command string, want ...string) {
			t.Helper()
			_, err := Do(c, strings.Fields(command)...)
			require.NoError(t, err)
			require.Equal(t, want, published(), command)
		}
		f("XGROUP CREATE x g $ MKSTREAM", "0 xgroup-create x")
		f("XGROUP DELCONSUMER x g ann")
		for _, creates := range []string{
			"XGROUP CREATECONSUMER x g ann", "XREADGROUP GROUP g ann STREAMS x >", "XCLAIM x g ann 0 1", "XAUTOCLAIM x g ann 0 0",
		} {
			f(creates, "0 xgroup-createconsumer x")
			f(creates)
			f("XGROUP DELCONSUMER x g ann", "0 xgroup-delconsumer x")
		}
	}
	t.Run("hapax", func(t *testing.T) { check(t, startMemory(t, localOptions{shards: 4, systemClock: true})) })
	for _, version := range redisSince(consumersAsInRedis) {
		t.Run("redis "+version, func(t *testing.T) { check(t, startOracle(t, version)) })
	}
}

// Reads of keys that do not exist are events too, if somebody wants them.
func TestMissedKeysAsInRedis(t *testing.T) {
	for _, version := range redisSince("7.0") {
		t.Run(version, func(t *testing.T) { compareMissedKeys(t, version) })
	}
}

func compareMissedKeys(t *testing.T, version string) {
	redis, hapax := startOracle(t, version), startMemory(t, localOptions{shards: 4, systemClock: true})
	p := dialPair(t, "a", 2, hapax, redis)
	wanted, published := listen(t, redis, "Em"), listen(t, hapax, "Em")
	seen := 0
	for _, command := range []string{
		"GET k", "SET there 1", "GET there", "MGET k there k", "EXISTS k there", "TTL k", "TYPE k", "STRLEN k",
		"HGET k f", "HGETALL k", "LLEN k", "LRANGE k 0 -1", "SMEMBERS k", "SISMEMBER k m", "ZSCORE k m", "ZRANGE k 0 -1",
		"SET k 1", "DEL k", "INCR n", "LPOP k",
	} {
		p.run(t, strings.Fields(command))
		want := wanted()
		require.Equal(t, want, published(), command)
		seen += len(want)
	}
	require.Greater(t, seen, 10)
}

// listen subscribes to all events of a server. The function that it returns returns those
// since its last call.
func listen(t *testing.T, server Target, classes string) func() []string {
	control, err := server.Dial()
	require.NoError(t, err)
	t.Cleanup(func() { control.Close() })
	_, err = Do(control, "CONFIG", "SET", "notify-keyspace-events", classes)
	require.NoError(t, err)
	subscriber, err := server.Dial()
	require.NoError(t, err)
	t.Cleanup(func() { subscriber.Close() })
	_, err = Do(subscriber, "PSUBSCRIBE", "*")
	require.NoError(t, err)
	return func() (events []string) {
		_, err := Do(control, "PUBLISH", "end", "")
		require.NoError(t, err)
		for {
			message, err := subscriber.Receive()
			require.NoError(t, err)
			channel, key := string(message.Items[2].Text), message.Items[3].Text
			if channel == "end" {
				return events
			}
			var db int
			var name string
			_, err = fmt.Sscanf(channel, "__keyevent@%d__:%s", &db, &name)
			require.NoError(t, err, channel)
			events = append(events, fmt.Sprintf("%d %s %s", db, name, key))
		}
	}
}
