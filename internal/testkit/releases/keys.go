package releases

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// Parts begin the names of keys. The first part is in a snapshot, the second one only in the log.
var Parts = []string{"first", "second"}

// In commands, @ stands for the part, and these words for values.
var values = map[string]string{
	"EMPTY": "", "BYTES": "\x00\xff\r\n", "LONG": strings.Repeat("0123456789", 7000), "DAY": "86400000",
}

// fill has every kind of log record. A release skips the commands that it lacks.
const fill = `
SELECT 3; SET @flushed 1; FLUSHDB
SELECT 1; SET @swapped 1; SELECT 15; SET @last 15 PX DAY; SELECT 0
SET @text hello; SET @empty EMPTY; SET @bytes BYTES; SET @long LONG PX DAY; SET @far 1 PXAT 35184372088832
INCRBY @int -7; INCRBYFLOAT @float 1.5; APPEND @text more; SETRANGE @range 300 x; MSET @m1 1 @m2 2 @m3 3
SET @kept 1 PX DAY; PERSIST @kept; PEXPIRE @m1 DAY; DEL @m2; RENAME @m3 @renamed
COPY @text @copy DB 4; MOVE @int 4; SWAPDB 1 2; SETBIT @bits 999 1; PFADD @hll a b c
HSET @hash a 1 b 2 c 3 d BYTES; HDEL @hash a; HPEXPIRE @hash DAY FIELDS 2 b c; HPERSIST @hash FIELDS 1 c
RPUSH @list a b c d e; LPUSH @list head; RPOP @list; LSET @list 2 set; LINSERT @list AFTER set new; LREM @list 1 c
SADD @set a b c 1; SREM @set a
ZADD @zset 1.5 a -2 b inf top -inf bottom 0 c; ZREMRANGEBYRANK @zset 1 1; ZINCRBY @zset 0.25 a
XADD @stream 1-1 f 1; XADD @stream 2-1 f 2; XADD @stream 3-1 f 3 g BYTES; XADD @stream 4-1 f 4; XADD @stream 5-1 f 5
XADD @stream 6-1 f 6; XTRIM @stream MINID 2; XGROUP CREATE @stream workers 0; XGROUP CREATECONSUMER @stream workers idle
XREADGROUP GROUP workers ann COUNT 3 STREAMS @stream >; XACK @stream workers 2-1; XCLAIM @stream workers bob 0 3-1
XDEL @stream 5-1; XGROUP CREATE @idmp g $ MKSTREAM; XCFGSET @idmp IDMP-DURATION 86400; XADD @idmp IDMP shop order * f 1
IDEM @pending BEGIN print owner DAY; IDEM @done BEGIN print owner DAY; IDEM @done COMPLETE print owner BYTES
ONCE @once DAY; LIMIT @limit 10 25920000000 7
IDEM @run RUN DAY INCRBY @counted 5; IDEM @run_list RUN DAY LPOP @tree_list 2; IDEM @run_null RUN DAY LPOP @missing
IDEM @large_result BEGIN print owner DAY; IDEM @large_result COMPLETE print owner LONG
`

// probes are the questions about records. They change them, and show that they go on working.
const probes = `
IDEM @pending BEGIN print other DAY; IDEM @pending COMPLETE print owner late
IDEM @done BEGIN print other DAY; IDEM @done BEGIN other other DAY
ONCE @once DAY; DEDUP @ACCEPT CLAIM DAY
XPENDING @stream workers; XREADGROUP GROUP workers ann STREAMS @stream >; XGROUP CREATECONSUMER @stream workers idle
XADD @idmp IDMP shop order * f 1; HPEXPIRETIME @hash FIELDS 3 b c d; PFCOUNT @hll; FCALL @ 0
IDEM @run RUN DAY INCRBY @counted 5; IDEM @run_list RUN DAY LPOP @tree_list 2; IDEM @run_null RUN DAY LPOP @missing
IDEM @run RUN DAY INCRBY @counted 6; GET @counted; IDEM @large_result BEGIN print other DAY
DEDUP @result CLAIM DAY FINGERPRINT print; DEDUP @result CLAIM DAY FINGERPRINT other; DEDUP @empty_result CLAIM DAY HOLD
DEDUP @long_result CLAIM DAY HOLD; DEDUP @unknown CLAIM DAY HOLD; DEDUP @released CLAIM DAY FINGERPRINT other
DEDUP @released CLAIM DAY ATTEMPT 0123456789abcdef
DEDUP @erased CLAIM DAY FINGERPRINT print; DEDUP @erased CLAIM DAY FINGERPRINT other; DEDUP @retained CLAIM DAY HOLD
`

func commands(text, part string) (all [][]any) {
	for _, line := range strings.FieldsFunc(text, func(c rune) bool { return c == '\n' || c == ';' }) {
		var words []any
		for word := range strings.FieldsSeq(strings.ReplaceAll(line, "@", part+"_")) {
			if value, ok := values[word]; ok {
				word = value
			}
			words = append(words, word)
		}
		all = append(all, words)
	}
	return all
}

func unknown(err error) bool { return redis.HasErrorPrefix(err, "unknown command") }

// Fill writes keys of every type. With large, it also writes a collection of more than 4 MiB, of
// which the log only says which key takes it.
func Fill(ctx context.Context, rdb *redis.Client, part string, large bool) error {
	c := rdb.Conn()
	defer c.Close()
	all := append(collections(part), commands(fill, part)...)
	if large {
		all = append(all, append([]any{"RPUSH", part + "_large"}, slices.Repeat([]any{strings.Repeat("a", 60_000)}, 75)...))
		all = append(all, commands("COPY @large @large_copy; LPOP @large_copy 74; LTRIM @large 0 1", part)...)
	}
	all = append(all, []any{"FUNCTION", "LOAD", "#!lua name=" + part + "\nredis.register_function('" + part + "_', function() return 7 end)"})
	for _, words := range all {
		if err := c.Do(ctx, words...).Err(); err != nil && !errors.Is(err, redis.Nil) && !unknown(err) {
			return fmt.Errorf("%.40v: %w", words, err)
		}
	}
	for _, action := range []string{"ACCEPT", "ABANDON", "RENEW"} {
		key := part + "_" + action
		claim, err := c.Do(ctx, "DEDUP", key, "CLAIM", values["DAY"]).Slice()
		if err != nil {
			return err
		}
		words := []any{"DEDUP", key, action, claim[1]}
		if action == "RENEW" {
			words = append(words, values["DAY"])
		}
		if err := errors.Join(c.Do(ctx, words...).Err(), c.MSet(ctx, key+"_token", claim[1], key+"_fence", claim[2]).Err()); err != nil {
			return err
		}
	}
	return fillWithOptions(ctx, c, part)
}

// endings are what follows a claim with all options, by its key.
var endings = map[string]string{
	"result": "ACCEPT RESULT BYTES", "empty_result": "ACCEPT RESULT EMPTY", "long_result": "ACCEPT RESULT LONG",
	"released": "ABANDON", "unknown": "RENEW 1", "held": "RENEW DAY",
	"erased": "ACCEPT RESULT BYTES", "retained": "ACCEPT RESULT BYTES RETAIN 172800000",
}

func fillWithOptions(ctx context.Context, c *redis.Conn, part string) error {
	for name, ending := range endings {
		key, end := part+"_"+name, commands(ending, part)[0]
		claim, err := c.Do(ctx, commands("DEDUP "+key+" CLAIM DAY FINGERPRINT print ATTEMPT 0123456789abcdef HOLD LABEL zoë", part)[0]...).Slice()
		if err == nil {
			err = c.Do(ctx, append([]any{"DEDUP", key, end[0], claim[1]}, end[1:]...)...).Err()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return c.Do(ctx, "DEDUP", part+"_erased", "ERASE").Err()
}

// collections returns commands for collections that are trees.
func collections(part string) [][]any {
	hash, list, set, zset := []any{"HSET", part + "_tree_hash"}, []any{"RPUSH", part + "_tree_list"},
		[]any{"SADD", part + "_tree_set"}, []any{"ZADD", part + "_tree_zset"}
	for i := range 140 {
		hash, list, set, zset = append(hash, i, i), append(list, i), append(set, fmt.Sprint("m", i)), append(zset, -i, i)
	}
	return [][]any{hash, list, set, zset}
}

// reads are the commands that return a whole value, with the arguments after the key. None depends
// on the order in which a server keeps elements.
var reads = map[string][]any{
	"string": {"GET"}, "hash": {"HGETALL"}, "list": {"LRANGE", 0, -1}, "set": {"SORT", "ALPHA"},
	"zset": {"ZRANGE", 0, -1, "WITHSCORES"}, "stream": {"XRANGE", "-", "+"},
}

// AskKeys notes every key with its value and deadline, and then uses the records.
func (a Answers) AskKeys(ctx context.Context, rdb *redis.Client) {
	c := rdb.Conn()
	defer c.Close()
	for db := 15; db >= 0; db-- {
		c.Select(ctx, db)
		keys, err := c.Keys(ctx, "*").Result()
		a.Note(fmt.Sprint("database ", db), len(keys), err)
		for _, key := range keys {
			kind, value := c.Type(ctx, key).Val(), ""
			if read := reads[kind]; read != nil {
				value = show(c.Do(ctx, append([]any{read[0], key}, read[1:]...)...))
			}
			a.Note(fmt.Sprintf("key %d %.120s", db, key), kind, c.Do(ctx, "PEXPIRETIME", key).Val(), value)
		}
	}
	for _, part := range Parts {
		for _, words := range commands(probes, part) {
			if reply := c.Do(ctx, words...); !unknown(reply.Err()) {
				a.Note(strings.TrimSpace(fmt.Sprintln(words...)), show(reply))
			}
		}
		limit, err := c.Do(ctx, "LIMIT", part+"_limit", 10, 25920000000, 3).Slice()
		a.Note("LIMIT "+part+"_limit", limit[:min(2, len(limit))], err) // the rest depends on the time
		for name := range endings {
			info := recordInfo(ctx, rdb, "DEDUP", part+"_"+name)
			a.Note("options of "+part+"_"+name, info["state"], info["hold"], info["label"], info["fingerprint"], info["attempt"], info["result_bytes"])
		}
		held, free := part+"_RENEW", part+"_ABANDON"
		claim, err := c.Do(ctx, "DEDUP", held, "CLAIM", 1000).Slice()
		a.Note("claim of "+held, claim[:min(1, len(claim))], err)
		a.Note("accept of "+held, show(c.Do(ctx, "DEDUP", held, "ACCEPT", c.Get(ctx, held+"_token").Val())))
		fence, _ := c.Get(ctx, free+"_fence").Int64()
		claim, _ = c.Do(ctx, "DEDUP", free, "CLAIM", 1000).Slice()
		a.Note("claim of "+free+" has a greater fence", len(claim) == 3 && claim[2].(int64) > fence)
	}
}

func show(reply *redis.Cmd) string {
	if err := reply.Err(); err != nil {
		return "error: " + err.Error()
	}
	text := fmt.Sprintf("%+q", fmt.Sprint(reply.Val())) // it sorts maps
	return text[1 : len(text)-1]
}
