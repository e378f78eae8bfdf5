package sim

import "strings"

// scripts returns the workloads of TestCrashEverywhere.
func scripts() []script {
	small := options{clients: 2, shards: 4, segmentBytes: 8 << 10}
	big := strings.Repeat("b", 3000)
	fill := []action{
		cmd("MSET", "k0", "a", "k1", big, "k2", "c", "{t}0", "d", "{t}1", "e"),
		cmd("IDEM", "i0", "BEGIN", "f", "me", "60000"),
		cmd("IDEM", "i1", "BEGIN", "f", "me", "50"),
		cmd("DEDUP", "d0", "CLAIM", "60000", "FINGERPRINT", "f", "ATTEMPT", "attempt-number-1", "HOLD", "LABEL", "pay"),
		cmd("DEDUP", "d1", "CLAIM", "50", "RETAIN", "5000"),
		by(1, "SELECT", "1"),
		by(1, "MSET", "k0", "one", "k3", big),
		by(1, "SET", "k1", "soon", "PX", "80"),
		settled(),
	}
	writes := []action{
		acked("SET", "k0", "changed"),
		cmd("IDEM", "i0", "COMPLETE", "f", "me", "done"),
		by(1, "DEL", "k0"),
		cmd("APPEND", "k2", "more"),
		pass(60),
		acked("IDEM", "i1", "BEGIN", "g", "other", "1000"),
		dedup("ACCEPT", "d0", "RESULT", big[:600]),
		acked("DEDUP", "d1", "CLAIM", "1000"),
		dedup("RENEW", "d1", "40"),
		acked("DEDUP", "d2", "CLAIM", "60000", "FINGERPRINT", "f", "ATTEMPT", "attempt-number-1"),
		dedup("ABANDON", "d2"),
		by(1, "DEDUP", "d2", "CLAIM", "1", "ATTEMPT", "attempt-number-2", "HOLD"),
		by(1, "SET", "k0", "again"),
		by(1, "PEXPIRE", "k3", "5000"),
		cmd("INCR", "n"),
		cmd("RENAME", "{t}0", "k3"),
		settled(),
	}
	databases := []action{
		acked("MOVE", "k2", "2"),
		cmd("SWAPDB", "0", "1"),
		acked("SET", "k1", "behind the swap"),
		cmd("COPY", "k1", "k2", "DB", "3"),
		by(1, "FLUSHDB"),
		by(1, "SET", "k0", "behind the flush"),
		cmd("SWAPDB", "1", "2"),
		acked("MOVE", "k0", "3"),
		cmd("RENAME", "k1", "{t}1"),
		by(1, "MSET", "{t}2", "x", "{t}3", "y"),
		settled(),
	}
	flushes := []action{
		acked("FLUSHALL"),
		cmd("SET", "k0", "new"),
		by(1, "FLUSHDB"),
		acked("FLUSHALL"),
		cmd("MSET", "k0", "1", "k1", "2"),
		settled(),
	}
	transactions := []action{
		cmd("MULTI"),
		cmd("IDEM", "i0", "COMPLETE", "f", "me", "done"),
		cmd("SET", "k0", "paid"),
		cmd("APPEND", "k1", big),
		by(1, "WATCH", "k0", "k3"),
		cmd("MOVE", "k2", "2"),
		acked("EXEC"),
		by(1, "MULTI"),
		by(1, "SET", "k0", "k0 of this database did not change"),
		by(1, "SWAPDB", "1", "2"),
		by(1, "DEL", "{t}0", "{t}1"),
		by(1, "EXEC"),
		cmd(scriptOf([][]string{{"IDEM", "i1", "BEGIN", "f", "me", "60000"}, {"APPEND", "k1", big}, {"SELECT", "2"}, {"SET", "k0", "2"}, {"INCR", "k0"}})...),
		acked(scriptOf([][]string{{"DEL", "k1", "k2"}, {"INCR", "k0"}, {"IDEM", "i1", "COMPLETE", "f", "me", "done"}})...),
		acked("WATCH", "k0"),
		by(1, "SELECT", "0"),
		by(1, "SET", "k0", "changed"),
		cmd("MULTI"),
		cmd("SET", "k0", "never"),
		acked("EXEC"),
	}
	long := func(name string) string { return name + strings.Repeat(name, 900) }
	collections := []action{
		acked("HSET", "h0", "a", long("1"), "b", long("2"), "c", long("3"), "d", long("4"), "e", long("5")),
		cmd("SADD", "s0", long("a"), long("b"), long("c"), long("d"), long("e"), long("f")),
		by(1, "SADD", "s1", "1", "2", "3"),
		acked("HINCRBY", "h0", "n", "1"),
		cmd("HDEL", "h0", "a", "b"),
		by(1, "SPOP", "s1"),
		by(1, "SADD", "s1", "word"),
		cmd("SMOVE", "s0", "s1", long("a")),
		acked("SPOP", "s0", "2"),
		cmd("MULTI"),
		cmd("HSET", "h0", "a", big),
		cmd("SPOP", "s0"),
		cmd("IDEM", "i0", "BEGIN", "f", "me", "60000"),
		acked("EXEC"),
		cmd("SUNIONSTORE", "s2", "s0", "s1"),
		by(1, "HSET", "h1", "a", "1"),
		by(1, "HDEL", "h1", "a"),
		cmd("PEXPIRE", "h0", "60"),
		acked("RENAME", "s2", "s1"),
		pass(100),
		cmd("HSET", "h0", "new", "1"),
		settled(),
	}
	ordered := []action{
		acked("RPUSH", "q0", long("a"), long("b"), long("c"), long("d"), long("e")),
		cmd("ZADD", "z0", "1", long("a"), "2", long("b"), "2", long("c"), "3", long("d"), "4", long("e")),
		by(1, "LPUSH", "q1", "1", "2", "3"),
		cmd("LMOVE", "q0", "q1", "LEFT", "RIGHT"),
		acked("ZINCRBY", "z0", "5", long("a")),
		cmd("LSET", "q0", "1", "new"),
		by(1, "LINSERT", "q0", "BEFORE", "new", "4"),
		by(1, "ZADD", "z1", "1", "m"),
		cmd("ZPOPMIN", "z0"),
		acked("LPOP", "q0"),
		cmd("MULTI"),
		cmd("LMOVE", "q1", "q0", "RIGHT", "LEFT"),
		cmd("LREM", "q0", "0", long("d")),
		cmd("ZREMRANGEBYRANK", "z0", "0", "0"),
		cmd("IDEM", "i0", "BEGIN", "f", "me", "60000"),
		acked("EXEC"),
		by(1, "ZREM", "z1", "m"),
		cmd("LTRIM", "q0", "1", "2"),
		cmd("PEXPIRE", "q1", "60"),
		acked("RENAME", "z0", "z1"),
		pass(100),
		cmd("RPUSH", "q1", "after"),
		settled(),
	}
	return []script{
		onDiskScript(small),
		moverScript(small),
		{"purges", options{clients: 2, shards: 4, segmentBytes: 8 << 10, onDisk: true}, join(fill, writes, between(),
			[]action{acked("DEDUP", "d0", "ERASE"), purge(databases...), restarted(nil), purge()})},
		{"ordered", small, join(ordered[:5], between(ordered...), []action{restarted(nil)}, ordered[:5])},
		{"collections", small, join(collections[:5], between(collections...), []action{restarted(nil)}, collections[:5])},
		{"transactions", small, join(fill, transactions, between(transactions...))},
		{"runs", small, join(runs(), between(runs()...), []action{restarted(nil)}, runs()[:2])},
		{"log", small, join(fill, writes, databases, fill, writes, []action{restarted(nil)}, writes)},
		{"snapshots", small, join(fill, between(writes...), between(databases...), fill, between(writes...), []action{restarted(nil)}, writes)},
		{"flushes", small, join(fill, between(flushes...), fill, between(databases...), fill, between(flushes...))},
		{"restarts", small, join(fill, between(writes...), []action{restarted(func(w *world) {
			w.o.shards = 16
			w.source.StepWallMilli(-3_600_000)
		})}, between(databases...), []action{pass(100), acked("GET", "k1"), restarted(func(w *world) { w.o.shards = 1 })}, between(fill...))},
	}
}
