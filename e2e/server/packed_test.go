package server

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/testkit/testkeys"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// v0.10 is the last release that packs no keys. Random commands must get its replies and key events, and leave the
// same log and the same entries of checkpoints. Only the figures of memory may differ.
func TestPackedKeysAnswerAsTheUnpackedRelease(t *testing.T) {
	t.Parallel()
	for run := range testsize.Of(3, 48) {
		t.Run(strconv.Itoa(run), func(t *testing.T) {
			d := &differential{
				lockstep: startLockstep(t, "testdata/lockstep-v0.10.txt"),
				rnd:      rand.New(rand.NewPCG(uint64(run), 0)), slots: run%4 == 1,
			}
			d.run([]uint32{0, 1<<16 - 3, 1<<24 - 3}[run%3], []string{"volatile-ttl", "allkeys-lru", "volatile-lfu", "allkeys-random"}[run%4])
		})
	}
}

// differential chooses the steps of a lockstep.
type differential struct {
	*lockstep
	rnd   *rand.Rand
	slots bool // the servers have cluster-enabled yes
}

const differentialKeys = testkeys.AllForms + 20

// run begins with result files above this number, and ends with the eviction of all that the policy allows.
func (d *differential) run(lastFile uint32, policy string) {
	d.open()
	if lastFile > 0 {
		d.do("!close")
		d.ours.changeFiles(func(dataDir string) { d.leaveResultFile(dataDir, lastFile) })
		d.open()
	}
	const rounds = 4
	for round := range rounds {
		d.fill()
		d.compareMemory()
		for range 500 {
			d.step()
		}
		d.readAll()
		d.do("!close")
		d.compareFiles()
		d.ours.changeFiles(func(dataDir string) {
			if round == rounds-2 {
				d.damageResultFiles(dataDir)
			}
		})
		d.open()
	}
	d.fill()
	d.evictAll(policy)
	left := d.ours.sortedKeys()
	d.note("the keys that are left", left)
	d.do("!close")
	d.open()
	harness.WantEqual(d.t, left, d.ours.sortedKeys()) // the log has the keys that were evicted
	d.compare()
}

func (s *stepped) sortedKeys() (keys []string) {
	reply, _ := s.do("KEYS", "*")
	for _, key := range reply.Items {
		keys = append(keys, string(key.Text))
	}
	slices.Sort(keys)
	return keys
}

// open also removes the expired keys that the start has kept. How many it keeps depends on the size of the entries.
func (d *differential) open() {
	d.do("!open", map[bool]string{true: "slots"}[d.slots])
	for _, db := range []string{"1", "0"} {
		d.do("SELECT", db)
		d.note("the keys", d.ours.sortedKeys()) // the events differ
	}
}

// leaveResultFile leaves what a crash can. A start removes that file, and numbers new ones from there.
func (d *differential) leaveResultFile(dataDir string, id uint32) {
	dir := filepath.Join(dataDir, results.DirName)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		d.t.Fatal(err)
	}
	harness.Write(d.t, filepath.Join(dir, results.Name(id)), nil)
}

// damageResultFiles damages the beginning of each file. The log may have changes of those records.
func (d *differential) damageResultFiles(dataDir string) {
	for _, name := range harness.FilesIn(d.t, dataDir, results.DirName+"/*") {
		b := harness.Read(d.t, name)
		b[40] ^= 1
		harness.Write(d.t, name, b)
	}
}

func (d *differential) of(words ...string) string { return words[d.rnd.IntN(len(words))] }

// nthKey also returns some short keys, and long ones that share a slot.
func nthKey(n int) string {
	if n < testkeys.AllForms {
		return testkeys.Nth(n)
	}
	return fmt.Sprint("{shop}k", n)
}

func (d *differential) key() string { return nthKey(d.rnd.IntN(differentialKeys)) }

// twoKeys returns two keys, mostly of one family.
func (d *differential) twoKeys() (string, string) {
	n := d.rnd.IntN(differentialKeys)
	if d.rnd.IntN(4) == 0 {
		return nthKey(n), d.key()
	}
	return nthKey(n), nthKey(n - n%testkeys.Twins + d.rnd.IntN(testkeys.Twins))
}

func (d *differential) retention() string {
	if d.rnd.IntN(5) == 0 {
		return strconv.Itoa(1000 + d.rnd.IntN(100_000))
	}
	return fmt.Sprint(testkeys.RetentionMilli(d.rnd.IntN(100)))
}

// longRetention may be beyond what CLAIM accepts.
func (d *differential) longRetention() string {
	return d.of(d.retention(), d.retention(), "2592000000", "22118400000", "22118400001", "34560000000")
}

func (d *differential) result(key string) string {
	if d.rnd.IntN(100) == 0 {
		return strings.Repeat(key, 100_000/len(key))
	}
	return strings.Repeat(key, d.rnd.IntN(5))
}

// operate completes an operation, or retries it.
func (d *differential) operate(key string) {
	label := "shop order-" + strconv.Itoa(d.rnd.IntN(20))
	if d.rnd.IntN(2) == 0 {
		d.do("IDEM", key, "BEGIN", "f", "me "+label, d.retention())
		d.do("IDEM", key, "COMPLETE", "f", "me "+label, d.result(key))
		return
	}
	claim := d.do("DEDUP", key, "CLAIM", "1000", "RETAIN", d.retention(), "FINGERPRINT", "f", "LABEL", label)
	if len(claim.Items) == 3 {
		accept := []string{"DEDUP", key, "ACCEPT", string(claim.Items[1].Text), "RESULT", d.result(key), "RETAIN", d.longRetention()}
		d.do("!pass", strconv.Itoa(d.rnd.IntN(3)))
		d.do(accept[:6+2*d.rnd.IntN(2)]...)
	}
}

// fill gives most keys a record on disk.
func (d *differential) fill() {
	d.do("SELECT", "0")
	for n := range differentialKeys {
		if d.rnd.IntN(5) > 0 {
			d.operate(nthKey(n))
		}
	}
	d.do("!move")
	d.do("!checkpoint")
}

func (d *differential) step() {
	kinds := []func(){d.onRecord, d.onRecord, d.onKey, d.onKey, d.onDeadline, d.onTwoKeys, d.onAllKeys, d.together, d.background}
	kinds[d.rnd.IntN(len(kinds))]()
}

// oneOf runs one of the commands, which are split at spaces. $1 and $2 are keys, and $ms is a retention.
func (d *differential) oneOf(commands ...string) {
	first, second := d.twoKeys()
	d.do(strings.Fields(strings.NewReplacer("$1", first, "$2", second, "$ms", d.retention()).Replace(d.of(commands...)))...)
}

func (d *differential) onRecord() {
	if d.rnd.IntN(3) == 0 {
		d.operate(d.key())
		return
	}
	d.oneOf("IDEM $1 BEGIN f other $ms", "IDEM $1 BEGIN g other $ms", "IDEM $1 AWAIT f 0", "IDEM $1 OWNS f me", "IDEM $1 INFO WITHTOKENS",
		"IDEM $1 RUN $ms INCR {shop}count", "DEDUP $1 CLAIM 1000", "DEDUP $1 CLAIM 1000 FINGERPRINT f", "DEDUP $1 CLAIM 1000 FINGERPRINT g",
		"DEDUP $1 INFO", "DEDUP $1 INFO WITHTOKENS", "DEDUP $1 ERASE", "DEDUP $1 ABANDON none", "ONCE $1 $ms")
}

func (d *differential) onKey() {
	d.oneOf("GET $1", "STRLEN $1", "GETRANGE $1 3 30", "TYPE $1", "EXISTS $1", "DUMP $1", "TOUCH $1", "DIGEST $1", "BITCOUNT $1",
		"OBJECT ENCODING $1", "OBJECT IDLETIME $1", "OBJECT REFCOUNT $1", "OBJECT FREQ $1", "LLEN $1", "HSET $1 f v", "INCR $1",
		"DEL $1", "UNLINK $1", "GETDEL $1", "APPEND $1 more", "SETRANGE $1 50 x", "SET $1 v KEEPTTL GET", "SET $1 v NX PX $ms")
}

func (d *differential) onDeadline() {
	d.oneOf("PEXPIRE $1 $ms", "PEXPIRE $1 $ms GT", "PEXPIRE $1 $ms LT", "EXPIRE $1 86400", "EXPIRE $1 0", "GETEX $1 PX $ms",
		"PEXPIREAT $1 1800086400000", "EXPIREAT $1 9000000000", "PERSIST $1", "GETEX $1 PERSIST", "PTTL $1", "TTL $1", "PEXPIRETIME $1")
}

func (d *differential) onTwoKeys() {
	d.oneOf("RENAME $1 $2", "RENAMENX $1 $2", "COPY $1 $2", "COPY $1 $2 REPLACE", "COPY $1 $2 DB 1 REPLACE", "MOVE $1 0", "MOVE $1 1",
		"MGET $1 $2", "EXISTS $1 $2", "DEL $1 $2", "MSETNX $1 v $2 v", "LCS $1 {shop}count LEN")
}

func (d *differential) onAllKeys() {
	pattern := d.of("*", "httpidem:*", "*0}", "*:A*", "*-*-*", "{shop}*", "order-*1", d.key())
	slot := strconv.Itoa(harness.SlotOf(d.key()))
	switch d.rnd.IntN(8) {
	case 0:
		d.do("KEYS", pattern)
	case 1:
		d.oneOf("RANDOMKEY", "RANDOMKEY", "DBSIZE", "INFO keyspace")
	case 2:
		d.oneOf("CLUSTER COUNTKEYSINSLOT "+slot, "CLUSTER GETKEYSINSLOT "+slot+" 100", "CLUSTER GETKEYSINSLOT "+slot+" 3")
	case 3:
		d.scan(d.of("SCAN", "IDEM SCAN", "DEDUP SCAN"), "MATCH "+pattern)
	case 4:
		d.scan("SCAN", "TYPE string")
	case 5:
		d.scan("IDEM SCAN", d.of("STATE completed", "STATE pending", "STATE completed OLDER 1000"))
	case 6:
		d.scan("DEDUP SCAN", d.of("STATE open", "STATE accepted", "STATE accepted OLDER "+d.of("1", "50", "60000", d.retention())))
	default:
		d.scan(d.of("IDEM SCAN", "DEDUP SCAN"), d.of("WORD order-7", "WORD hapax", "WORD "+d.key(), "UNLIKE "+pattern+" order-1"))
	}
}

func (d *differential) scan(command, options string) {
	count := d.of("40", "100000")
	for cursor := "0"; ; {
		reply := d.do(strings.Fields(command + " " + cursor + " " + options + " COUNT " + count)...)
		if len(reply.Items) != 2 {
			d.t.Fatalf("%s %s: %s", command, options, reply)
		}
		if cursor = string(reply.Items[0].Text); cursor == "0" {
			return
		}
	}
}

// together runs several commands under the same locks, so a key that one has borrowed must outlast the next.
func (d *differential) together() {
	if first, second := d.twoKeys(); d.rnd.IntN(2) == 0 {
		d.do("EVAL", d.of(
			`local a, b = redis.call('RANDOMKEY'), redis.call('RANDOMKEY'); return {a, b, redis.pcall('DEL', a), redis.pcall('GET', b)}`,
			`return {redis.pcall('GET', KEYS[1]), redis.pcall('RENAME', KEYS[1], KEYS[2]), redis.pcall('DEDUP', KEYS[2], 'INFO')}`,
			`return {redis.pcall('PEXPIRE', KEYS[1], 86400000), redis.pcall('DEDUP', KEYS[1], 'INFO'), redis.call('KEYS', 'hapax:*')}`,
		), "2", first, second)
		return
	}
	d.oneOf("WATCH $1 $2")
	d.do("MULTI")
	for range 4 {
		[]func(){d.onKey, d.onDeadline, d.onTwoKeys, func() { d.do("RANDOMKEY") }}[d.rnd.IntN(4)]()
	}
	d.do("EXEC")
}

func (d *differential) background() {
	switch n := d.rnd.IntN(60); {
	case n == 0:
		d.do("!pass", fmt.Sprint(testkeys.RetentionMilli(0)-d.rnd.Int64N(3)))
	case n < 3:
		d.do("!checkpoint")
	case n < 5:
		d.oneOf("SWAPDB 0 1", "SELECT 1")
		d.readAll()
		d.oneOf("SELECT 0")
	case n < 20:
		d.do("!move")
	case n < 35:
		d.do("!tick")
	default:
		d.do("!pass", strconv.Itoa(d.rnd.IntN(5000)))
	}
}

func (d *differential) readAll() {
	for _, key := range d.do("KEYS", "*").Items {
		d.do("EVAL", `return {redis.pcall('GET', KEYS[1]), redis.call('PEXPIRETIME', KEYS[1]), redis.pcall('DEDUP', KEYS[1], 'INFO')}`, "1", string(key.Text))
	}
}

// evictAll does not compare the order of the events, because the size of the entries decides how many go together.
func (d *differential) evictAll(policy string) {
	d.do("!evict", policy)
	var events []string
	for _, step := range [][]string{{"SET", "{shop}more", "1"}, {"!pass", "1000"}, {"!tick"}} {
		_, more := d.ours.do(step...)
		events = append(events, more...)
	}
	slices.Sort(events)
	d.note("the events of the eviction", events)
	if evicted := strings.Count(strings.Join(events, ""), "__:evicted"); evicted < differentialKeys/2 {
		d.t.Fatalf("only %d keys were evicted", evicted)
	}
}

// compareMemory checks that the comparison is about packed entries.
func (d *differential) compareMemory() {
	onDisk, entryBytes := d.ours.info("results_on_disk"), d.ours.info("memory_entry_bytes")
	d.note("the records on disk", onDisk)
	d.compare()
	savedBytes := d.release.Number(entryBytes) - entryBytes
	if onDisk < differentialKeys/3 || savedBytes < 15*onDisk && !d.release.Records() {
		d.t.Fatalf("we have %d records on disk, and save %d bytes", onDisk, savedBytes)
	}
}
