package main

import (
	"fmt"

	"github.com/hapaxkv/hapax/bench/load"
)

// Names of groups.
const (
	groupPlain         = "Persistence off"
	groupDurable       = "appendfsync always"
	groupNodes         = "three nodes"
	groupLeaderPort    = "leader-port"
	groupMoves         = "Two groups"
	groupGateway       = "Gateway"
	groupInbox         = "Inbox"
	groupMixed         = "Reads and writes mixed"
	groupClients       = "Connections"
	groupLarge         = "Large values beside small ones"
	groupMemory        = "Bytes per key"
	groupChurn         = "Memory after churn"
	groupCollections   = "Hashes and sets"
	groupOrdered       = "Lists and sorted sets"
	groupStreams       = "Streams"
	groupScripts       = "Scripts"
	groupPauses        = "Pauses"
	groupPubSub        = "Pub/Sub"
	groupTLS           = "TLS"
	groupImport        = "Import"
	groupRestart       = "Restart"
	groupDuring        = "During a snapshot"
	groupDisk          = "Disk use"
	groupLasting       = "Lasting loads"
	groupOrdinary      = "Ordinary load"
	groupSteady        = "Steady load"
	groupBackups       = "Backups"
	groupSlowDisk      = "Slow disk"
	groupGrowthKeys    = "Growth: keys"
	groupGrowthClients = "Growth: connections"
	groupGrowthValues  = "Growth: value size"
)

// loadedName is the row that says what keys take before anything else runs.
const loadedName = "loaded"

// group is rows with the same settings. It has loads, which all servers get in turns, or measurements
// for which one server runs at a time, or both. A new group goes into allGroups, and those of its rows
// that users should see go into pageTables.
type group struct {
	name    string
	note    string
	asked   bool // runs only when -only names it, because it takes long
	durable bool // every write is synced before its reply
	slow    bool // the disk takes longer
	tls     bool // the clients use TLS
	nodes   bool // three servers have the same data
	ours    bool // only the measured build of Hapax takes part
	alone   []measurement
	files   []rdbFile
	rows    []row
}

// row is one load.
type row struct {
	name      string
	does      does
	reads     int     // of 100 requests, where the load reads and writes
	zipf      bool    // some keys are more popular than others
	x         float64 // place on a curve
	clients   int     // 0: 50
	pipeline  int
	keys      int    // there are before the load, which chooses among them; 0: hotKeys
	bytes     int    // of a value or a result; 0: the usual size
	size      int    // of each collection, whose elements are the keys
	commands  string // about elements: one, or one and its opposite
	prefix    string // of keys; "": the usual one
	eval      *eval
	args      []string // of the command, where the row names its own
	probe     []string // a server that answers this with an error does not take part
	snapshots bool     // one after the other meanwhile
	quiet     bool     // and compared with the load without them
	forget    bool     // what the load begins is deleted after each repetition
	silent    int      // subscribers that never read
	copies    bool     // each reply waits until two of three nodes have everything on disk
	inSQL     bool     // PostgreSQL takes part
	beside    *row     // runs at the same time

	redisBenchmark bool // sends the requests, in place of our generator
	// also changes the figures, which are those of the row itself, after a look at
	// the results of the row and the one beside it.
	also func(f figures, all []load.Result)
}

// does is what a load asks for.
type does int

const (
	values     does = iota // GET and SET
	begins                 // of operations that nobody has begun, by IDEM
	operations             // whole ones: begun, completed, asked for again
	idemPairs              // BEGIN and COMPLETE; the figures are per operation
	dedupPairs             // CLAIM and ACCEPT in hold mode; the same
	ownCommand             // the args of the row, with a new number each time
	replays                // asks for results of completed ones
	claims                 // of messages that nobody has claimed, by DEDUP
	elements               // of collections
	messages               // one client publishes to all others
	scripts                // by EVALSHA
)

const (
	valueBytes  = 100
	resultBytes = 200     // a small HTTP response
	wholeBytes  = 1 << 10 // the result of a whole operation
	replayKeys  = 100_000
	mostTotal   = 256 << 20 // bounds what all large values take together
)

// Commands that Redis and older builds of Hapax refuse.
var (
	probeHold = []string{"DEDUP", "probe", "CLAIM", lease, "HOLD"}
	runIncr   = []string{"IDEM", operationPrefix + load.Number, "RUN", retention, "INCR", "counter"}
)

var plainRows = []row{
	{name: "SET"},
	{name: "GET", reads: 100},
	{name: "SET, redis-benchmark", redisBenchmark: true},
	{name: "GET, redis-benchmark", reads: 100, redisBenchmark: true},
	{name: "SET P16", pipeline: 16},
	{name: "GET P16", reads: 100, pipeline: 16},
	{name: "GET P64", reads: 100, pipeline: 64},
	{name: "IDEM BEGIN", does: begins},
	{name: "IDEM BEGIN P16", does: begins, pipeline: 16},
	{name: "DEDUP CLAIM", does: claims},
	{name: "DEDUP CLAIM P16", does: claims, pipeline: 16},
	{name: "IDEM full cycle", does: operations},
	{name: "IDEM full cycle P16", does: operations, pipeline: 16},
	{name: "IDEM operation P16", does: idemPairs, pipeline: 16},
	{name: "DEDUP operation P16", does: dedupPairs, pipeline: 16, probe: probeHold},
	{name: "INCR P16", does: ownCommand, pipeline: 16, args: []string{"INCR", "counter"}},
	{name: "IDEM RUN INCR P16", does: ownCommand, pipeline: 16, args: runIncr, probe: runIncr},
	{name: "IDEM replay", does: replays},
	{name: "IDEM replay P16", does: replays, pipeline: 16},
}

var durableRows = []row{
	{name: "SET, 1 client", clients: 1},
	{name: "SET, 50 clients"},
	{name: "SET, 50 clients P16", pipeline: 16},
	{name: "IDEM BEGIN, 1 client", does: begins, clients: 1},
	{name: "IDEM BEGIN, 50 clients", does: begins},
	{name: "IDEM BEGIN, 50 clients P16", does: begins, pipeline: 16},
	{name: "DEDUP CLAIM, 1 client", does: claims, clients: 1},
	{name: "DEDUP CLAIM, 50 clients", does: claims},
	{name: "DEDUP CLAIM, 50 clients P16", does: claims, pipeline: 16},
	{name: "IDEM full cycle, 1 client", does: operations, clients: 1},
	{name: "IDEM full cycle, 50 clients", does: operations},
	{name: "IDEM full cycle, 50 clients P16", does: operations, pipeline: 16},
	{name: "IDEM operation, 1 client", does: idemPairs, clients: 1, inSQL: true},
	{name: "IDEM operation, 50 clients", does: idemPairs, inSQL: true},
	{name: "IDEM operation, 50 clients P16", does: idemPairs, pipeline: 16, inSQL: true},
	{name: "DEDUP operation, 50 clients", does: dedupPairs, probe: probeHold},
	{name: "IDEM replay, 50 clients P16", does: replays, pipeline: 16},
}

var nodesRows = []row{
	{name: "SET, 1 client", clients: 1, copies: true},
	{name: "SET, 50 clients", copies: true},
	{name: "SET, 50 clients P16", pipeline: 16, copies: true},
	{name: "IDEM operation, 50 clients", does: idemPairs, probe: []string{"IDEM", "probe", "BEGIN", fingerprint, owner, retention}},
}

var mixedRows = []row{
	{name: "GET 90%, SET 10%, Zipf", reads: 90, zipf: true},
	{name: "GET 50%, SET 50%, Zipf", reads: 50, zipf: true},
	{name: "GET 90%, SET 10%, uniform", reads: 90},
	{name: "GET 50%, SET 50%, uniform", reads: 50},
	{name: "GET 90%, SET 10%, Zipf P16", reads: 90, zipf: true, pipeline: 16},
	{name: "GET 50%, SET 50%, Zipf P16", reads: 50, zipf: true, pipeline: 16},
}

var clientRows = []row{
	{name: "GET, 1 connections", reads: 100, clients: 1},
	{name: "GET, 50 connections", reads: 100, clients: 50},
	{name: "GET, 500 connections", reads: 100, clients: 500},
	{name: "GET, 5000 connections", reads: 100, clients: 5000},
}

// largeRows have some clients move large values beside those that read small ones.
func largeRows(o options) (rows []row) {
	for _, bytes := range []int{1 << 10, 64 << 10, 4 << 20} {
		keys := min(10_000, mostTotal/bytes)
		for _, w := range []row{{name: "GET ", reads: 100}, {name: "SET "}} {
			rows = append(rows, row{name: w.name + shortBytes(float64(bytes)), reads: 100, keys: min(o.hotKeys(), 100_000), also: ofLarge,
				beside: &row{clients: 8, reads: w.reads, bytes: bytes, prefix: "large:", keys: keys}})
		}
	}
	return rows
}

// elements is how many all collections have together.
func (o options) elements() int { return min(o.keys, 2_000_000) }

// collectionSizes are numbers of elements of a collection.
var collectionSizes = []int{100, 10_000, 1_000_000}

var collectionRows = []row{
	{commands: "HGET", prefix: hashPrefix},
	{commands: "HSET", prefix: hashPrefix},
	{commands: "HDEL HSET", prefix: hashPrefix},
	{commands: "SISMEMBER", prefix: setPrefix},
	{commands: "SREM SADD", prefix: setPrefix},
}

var orderedRows = []row{
	{commands: "RPUSH LPOP", prefix: listPrefix},
	{commands: "ZADD", prefix: sortedPrefix},
	{commands: "ZRANK", prefix: sortedPrefix},
	{commands: "ZRANGE", prefix: sortedPrefix},
	{commands: "ZSCORE", prefix: sortedPrefix},
}

var streamRows = []row{{commands: "XADD", prefix: streamPrefix}, {commands: "XRANGE", prefix: streamPrefix}}

// streamSizes are numbers of entries of a stream.
var streamSizes = []int{10_000, 1_000_000}

// atSizes returns each load for collections of each size.
func (o options) atSizes(sizes []int, loads []row) (rows []row) {
	for _, size := range sizes {
		for _, w := range loads {
			w.name = w.commands + " P16, " + short(float64(size)) + " elements"
			w.does, w.pipeline, w.keys, w.size = elements, 16, o.elements(), size
			rows = append(rows, w)
		}
	}
	return rows
}

func pubSubRows() (rows []row) {
	const large = 64 << 10 // more than a server keeps for one subscriber, in a second or two
	rows = []row{
		{name: "100 subscribers, 64 KB", does: messages, clients: 100, bytes: large},
		{name: "100 subscribers, 64 KB, and one that never reads", does: messages, clients: 100, bytes: large, silent: 1},
	}
	for _, n := range []int{10, 1000, 5000} {
		name := fmt.Sprintf("%d subscribers", n)
		rows = append(rows, row{name: name, does: messages, clients: n},
			row{name: name + " P16", does: messages, clients: n, pipeline: 16})
	}
	return rows
}

var tlsRows = []row{
	{name: "GET over TLS", reads: 100},
	{name: "GET over TLS P16", reads: 100, pipeline: 16},
}

func duringRows(o options) []row {
	keys := o.keys * 3 / 10
	return []row{
		{name: "SET, 50 clients", keys: keys, snapshots: true, quiet: true},
		{name: "SET, 50 clients P16", pipeline: 16, keys: keys, snapshots: true, quiet: true},
		{name: "GET, 50 clients", reads: 100, keys: keys, snapshots: true, quiet: true},
	}
}

var slowRows = []row{
	{name: "50 writers", keys: 10_000, also: ofWriters},
	{name: "50 writers beside 50 readers", keys: 10_000, also: ofWriters, beside: &row{reads: 100, keys: 10_000}},
}

// keyCounts go up by tens to the most that was asked for.
func keyCounts(o options) (counts []int) {
	for n := min(10_000, o.keys); n <= o.keys && n > 0; n *= 10 {
		counts = append(counts, n)
	}
	return counts
}

func growthKeyRows(o options) (rows []row) {
	for _, n := range keyCounts(o) {
		for _, w := range []row{
			{name: "GET", reads: 100}, {name: "GET P16", reads: 100, pipeline: 16},
			{name: "SET"}, {name: "SET P16", pipeline: 16},
			{name: "IDEM BEGIN", does: begins, forget: true}, {name: "IDEM BEGIN P16", does: begins, forget: true, pipeline: 16},
			{name: "GET, snapshots", reads: 100, snapshots: true}, {name: "SET, snapshots", snapshots: true},
		} {
			w.x, w.keys = float64(n), n
			rows = append(rows, w)
		}
	}
	return rows
}

func growthClientRows() (rows []row) {
	for _, w := range []row{{name: "GET", reads: 100}, {name: "SET"}, {name: "IDEM BEGIN", does: begins}} {
		for _, n := range []int{1, 10, 50, 200, 1000, 5000} {
			w.x, w.clients = float64(n), n
			rows = append(rows, w)
		}
	}
	return rows
}

func growthValueRows(o options) (rows []row) {
	for _, bytes := range []int{16, 128, 1 << 10, 16 << 10, 256 << 10, 4 << 20} {
		for _, w := range []row{{name: "GET", reads: 100}, {name: "SET"}, {name: "IDEM replay", does: replays}} {
			w.x, w.clients, w.bytes, w.keys = float64(bytes), 10, bytes, min(o.hotKeys(), 100_000, mostTotal/bytes)
			rows = append(rows, w)
		}
	}
	return rows
}

// allGroups are in the order in which they run.
func allGroups(o options) []group {
	hot := o.hotKeys()
	usual := fmt.Sprintf("%d-byte values, %d random keys. The client runs on the same machine.", valueBytes, hot)
	return []group{
		{name: groupOrdinary, alone: ordinaryRows(o), asked: true,
			note: fmt.Sprintf("%d operations a second at random times, with %d bytes of JSON, appendfsync always. Latency is that of both "+
				"requests, from the planned time. cpu: of the leader, and when idle, per second", ordinaryPerSecond, responseBytes)},
		{name: groupLasting, alone: lastingRows(o), asked: true,
			note: fmt.Sprintf("%d operations with %d bytes of JSON, 50 clients, appendfsync always, default rules for rewriting the log. "+
				"pause: the longest wait of another client. written: to files, since the start. Replays and the start find the files in the page cache",
				wholeBatches(o.keys), responseBytes)},
		{name: groupPlain, rows: plainRows, note: usual},
		{name: groupDurable, rows: durableRows, durable: true, note: usual},
		{name: groupNodes, rows: nodesRows, durable: true, nodes: true,
			note: fmt.Sprintf("%d-byte values, %d random keys. All three nodes and the client run on the same machine. cpu: of all nodes. "+
				"With Redis and Valkey, WAIT 1 follows each SET, or 16 of them. It is not counted", valueBytes, min(hot, replayKeys))},
		{name: groupLeaderPort, alone: leaderPortRows(o), ours: true,
			note: "Three nodes and the client run on the same machine, and each write is synced. cpu: of all nodes. " +
				"kept: the rate over that of the leader's own port just before"},
		{name: groupMoves, alone: moveRows(o), asked: true,
			note: fmt.Sprintf("%d operations with %d bytes of JSON, appendfsync always, one node in each group, 50 clients that follow MOVED. Half of the slots move. "+
				"cpu: of both groups. pause: the longest request. kept: the rate over that of one group. rss: at rest, before or after", wholeBatches(o.keys), responseBytes)},
		{name: groupGateway, alone: gatewayRows(o), ours: true,
			note: "hapax gateway with its own store or on PostgreSQL, 50 clients, responses of 1 KB. quiet: a bare httputil.ReverseProxy just before, " +
				"or for the proofs a gateway with upstream-probe: false. " +
				"kept: the rate over that. beyond_syncs: p50 without the time of two syncs"},
		{name: groupInbox, alone: inboxRows(o), asked: true, ours: true,
			note: fmt.Sprintf("hapax gateway with its own store or on PostgreSQL, 50 senders, events of %d bytes, a backlog of %d. quiet: the same route without inbox just before, "+
				"or for the backlog the empty inbox. kept: the rate over that. bytes: growth of resident memory for each event. "+
				"start: until an event is accepted, with the files in the page cache", eventBytes, o.backlog)},
		{name: groupMixed, rows: mixedRows,
			note: fmt.Sprintf("50 clients, %d-byte values, %d keys, persistence off. Zipf with s = %v", valueBytes, hot, zipfExponent)},
		{name: groupClients, rows: clientRows,
			note: fmt.Sprintf("GET without pipeline, %d-byte values, %d keys, persistence off", valueBytes, hot)},
		{name: groupLarge, rows: largeRows(o),
			note: fmt.Sprintf("8 clients read or write large values while 50 clients GET %d bytes, persistence off. rate: of the large values. "+
				"small_rate and latencies: of the small values. cpu: of both, per large value", valueBytes)},
		{name: groupMemory, alone: memoryRows(o),
			note: fmt.Sprintf("%d keys, persistence off. bytes: growth of the resident memory per key", o.keys)},
		{name: groupChurn, alone: []measurement{churn(o)},
			note: fmt.Sprintf("%d keys of 14 bytes, persistence off, measured when the memory no longer fell. "+
				"bytes: growth of the resident memory per remaining key. waste: the same growth over that of used_memory", o.keys)},
		{name: groupCollections, alone: collectionMemory(o), rows: o.atSizes(collectionSizes, collectionRows),
			note: fmt.Sprintf("%d elements in collections of the same size, names of 6 to 12 bytes, values of 0 to 32 bytes, persistence off. "+
				"bytes: growth of the resident memory per element. HGET and HSET: of fields that exist. "+
				"HDEL HSET and SREM SADD: remove an element and add it again", o.elements())},
		{name: groupOrdered, alone: orderedMemory(o), rows: o.atSizes(collectionSizes, orderedRows),
			note: fmt.Sprintf("%d elements of 6 to 12 bytes in collections of the same size, persistence off. "+
				"bytes: growth of the resident memory per element. RPUSH LPOP: in turns, so the list keeps its length. "+
				"ZADD: gives a member another score. ZRANGE: 10 members", o.elements())},
		{name: groupStreams, alone: streamMemory(o), rows: o.atSizes(streamSizes, streamRows),
			note: fmt.Sprintf("%d entries in streams of the same size, each with one field and a value of 0 to 32 bytes, persistence off. "+
				"bytes: growth of the resident memory per entry. XRANGE: the first 10 entries", o.elements())},
		{name: groupScripts, rows: evalRows(),
			note: "EVALSHA from 50 clients, persistence off. lock release: every second request is the SET that takes the lock"},
		{name: groupPauses, alone: pauseRows(o), asked: true,
			note: fmt.Sprintf("Persistence off. The set has %d members. pause: the longest time that one client waited for a reply", o.keys)},
		{name: groupPubSub, rows: pubSubRows(),
			note: fmt.Sprintf("One client publishes %d bytes, persistence off. It goes on when all subscribers have them. "+
				"cpu, rate, latencies: of messages that a subscriber got", valueBytes)},
		{name: groupTLS, rows: tlsRows, tls: true,
			note: fmt.Sprintf("50 clients, %d-byte values, %d keys, persistence off, TLS 1.3. Handshakes are not counted", valueBytes, hot)},
		{name: groupRestart, alone: restartRows(o),
			note: fmt.Sprintf("From the start of the process to its first PONG, %d starts of each, files in the page cache", restarts)},
		{name: groupImport, files: rdbFiles(o), asked: true,
			note: fmt.Sprintf("An RDB file of redis-server with %d keys or %d elements, in the page cache. Hapax: restore, until its files are synced. "+
				"Others: from the start of the process to its first PONG", o.keys, o.elements())},
		{name: groupDuring, rows: duringRows(o), durable: true,
			note: fmt.Sprintf("%d keys, appendfsync always, one snapshot after the other. snapshots: how many finished. "+
				"quiet: the same load without snapshots. kept: the rate during snapshots over the quiet rate", o.keys*3/10)},
		{name: groupDisk, alone: []measurement{diskUse(o)},
			note: fmt.Sprintf("%.2g minutes of overwrites at %d a second, %d keys, %d-byte values, appendfsync everysec. "+
				"disk: mean size of all files. snapshots: how often the log was rewritten", o.seconds*diskSeconds/60, diskRate, hot, valueBytes)},
		{name: groupSteady, alone: []measurement{steadyLoad(o)}, asked: true,
			note: "The same operations at a fixed rate. Each part lasts twice as long as the retention. rss and disk: the most in that part"},
		{name: groupBackups, alone: backupRows(o), asked: true, ours: true,
			note: fmt.Sprintf("%d operations with %d bytes of JSON, appendfsync always, files in the page cache, backups on the same disk. "+
				"disk of a backup: what it added. times: disk over that of the store after the load, or peak over the store's rss; after SAVE, over the usual start's peak. "+
				"kept: the rate of 50 clients over that just before. A refused operation ends the run. The cluster has a third of the operations", wholeBatches(o.stored), responseBytes)},
		{name: groupSlowDisk, rows: slowRows, asked: true, durable: true, slow: true,
			note: fmt.Sprintf("appendfsync always. strace makes every %s take %d µs longer. rate, p50 and p99: of the writers, "+
				"no pipeline, %d-byte values", syncCalls, slowMicro, valueBytes)},
		{name: groupGrowthKeys, rows: growthKeyRows(o), alone: loadedRows(o), asked: true,
			note: fmt.Sprintf("50 connections, %d-byte values, persistence off. loaded: the keys and nothing else. IDEM BEGIN: adds operations, "+
				"which are deleted after each repetition. snapshots: one BGSAVE after the other during the load", valueBytes)},
		{name: groupGrowthClients, rows: growthClientRows(), asked: true,
			note: fmt.Sprintf("No pipeline, %d-byte values, %d keys, persistence off. IDEM BEGIN: begins without keys", valueBytes, hot)},
		{name: groupGrowthValues, rows: growthValueRows(o), asked: true,
			note: fmt.Sprintf("10 connections, no pipeline, up to 100000 keys with up to %d MB, persistence off. "+
				"IDEM replay: reads the result of a completed operation", mostTotal>>20)},
	}
}

// ofLarge has the rate and the CPU of the large values.
func ofLarge(f figures, all []load.Result) {
	f[metricSmallRate], f[metricRate] = f[metricRate], all[1].Rate()
	f[metricCPU] *= float64(all[0].Requests+all[1].Requests) / float64(all[1].Requests)
}

// ofWriters leaves out the CPU: tracing costs most of it.
func ofWriters(f figures, all []load.Result) {
	delete(f, metricCPU)
	delete(f, metricGCShare)
	if len(all) > 1 {
		f[metricReaderRate], f[metricReaderP50], f[metricReaderP99] = all[1].Rate(), all[1].Milli(0.5), all[1].Milli(0.99)
	}
}
