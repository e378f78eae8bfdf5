package clients

import (
	"reflect"
	"testing"

	"github.com/gomodule/redigo/redis"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// TestRedigo uses redigo with plain commands, a pipeline, a password and another database.
func TestRedigo(t *testing.T) {
	s := harness.Launch(t, t.TempDir(), "--requirepass", "open sesame")
	s.Pass = "open sesame"
	s.Ready()
	if _, err := redis.Dial("tcp", s.Addr, redis.DialPassword("wrong")); err == nil {
		t.Error("a wrong password was accepted")
	}
	c, err := redis.Dial("tcp", s.Addr, redis.DialPassword("open sesame"), redis.DialDatabase(3), redis.DialClientName("till"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	do := func(want any, command string, args ...any) {
		t.Helper()
		got, err := c.Do(command, args...)
		if err != nil {
			t.Errorf("%s %v: %v", command, args, err)
		} else if !reflect.DeepEqual(got, want) {
			t.Errorf("%s %v: got %q, want %q", command, args, got, want)
		}
	}
	do("OK", "SET", "k", "v")
	do([]byte("v"), "GET", "k")
	do(nil, "GET", "none")
	do([]byte("till"), "CLIENT", "GETNAME")
	do("OK", "SELECT", 0)
	do(nil, "GET", "k")
	do(int64(1), "SETNX", "k", "zero")
	do("OK", "SELECT", 3)
	do([]any{[]byte("v"), nil}, "MGET", "k", "none")

	const n = 10_000
	for range n {
		c.Send("INCR", "n")
	}
	c.Flush()
	for i := 1; i <= n; i++ {
		if got, err := redis.Int(c.Receive()); err != nil || got != i {
			t.Fatalf("reply %d: %d, %v", i, got, err)
		}
	}

	begin := []any{"order:42", "BEGIN", "digest", "attempt", 60000}
	do([]any{[]byte("acquired")}, "IDEM", begin...)
	do([]any{[]byte("pending")}, "IDEM", begin...)
	do(int64(0), "IDEM", "order:42", "COMPLETE", "digest", "another", "result")
	do(int64(1), "IDEM", "order:42", "COMPLETE", "digest", "attempt", "")
	do([]any{[]byte("completed"), []byte{}}, "IDEM", begin...)
	claimed, err := redis.Values(c.Do("DEDUP", "message:7", "CLAIM", 60000, "RETAIN", 86400000))
	var word, token string
	var fence int64
	if _, scanErr := redis.Scan(claimed, &word, &token, &fence); err != nil || scanErr != nil || word != "claimed" || len(token) != 32 || fence < 1 {
		t.Errorf("claim: %q, %v", claimed, err)
	}
	do(int64(1), "DEDUP", "message:7", "ACCEPT", token)
	do([]any{[]byte("duplicate")}, "DEDUP", "message:7", "CLAIM", 60000)
	info, err := redis.Values(c.Do("DEDUP", "message:7", "INFO"))
	if err != nil || len(info) != 14 || !reflect.DeepEqual(info[2:4], []any{[]byte("fence"), fence}) {
		t.Errorf("info: %q, %v", info, err)
	}

	if _, err := c.Do("IDEM", "k", "BEGIN", "digest", "attempt", 60000); err == nil {
		t.Error("IDEM took a foreign string for a record")
	}
}
