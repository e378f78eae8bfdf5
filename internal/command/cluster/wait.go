package cluster

import (
	"math"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/resp"
)

// wait waits until so many other nodes have the connection's last write on disk and show it to reads, or
// until its timeout.
func wait(c *command.Ctx) error {
	replicas, err := command.IntArg(c.Args[1])
	if err != nil {
		return err
	}
	deadlineMilli, err := c.MilliTimeoutArg(c.Args[2])
	if err != nil {
		return err
	}
	if !leads(c.Cluster) {
		return command.Error("ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is configured to be writable " +
			"(which is not the default) writes to replicas are just local and are not propagated.")
	}
	copies := copiesOf(c)
	if n := copies(); n >= replicas {
		c.Out.Int(n)
		return nil
	}
	waitForCopies(c, deadlineMilli, func() bool { return copies() >= replicas }, func(out *resp.Writer) { out.Int(copies()) })
	return nil
}

// waitAOF waits until the connection's last write is synced here, whatever appendfsync says, and on so
// many other nodes.
func waitAOF(c *command.Ctx) error {
	local, err := command.RangeArg(c.Args[1], 0, 1, nil)
	if err != nil {
		return err
	}
	replicas, err := command.RangeArg(c.Args[2], 0, math.MaxInt64, nil)
	if err != nil {
		return err
	}
	deadlineMilli, err := c.MilliTimeoutArg(c.Args[3])
	if err != nil {
		return err
	}
	hasLog := c.Process.Stats().Log.Enabled
	switch {
	case !leads(c.Cluster):
		return command.Error("ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local and are not propagated.")
	case local == 1 && !hasLog:
		return command.Error("ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.")
	}
	log, target, copies := c.Log, c.Sess.LastWrite, copiesOf(c)
	synced := func() (n int64) {
		if hasLog && log.Synced() >= target {
			n = 1
		}
		return n
	}
	reply := func(out *resp.Writer) {
		out.Array(2)
		out.Int(synced())
		out.Int(copies())
	}
	enough := func() bool { return synced() >= local && copies() >= replicas }
	if enough() {
		reply(c.Out)
		return nil
	}
	waitForCopies(c, deadlineMilli, enough, reply)
	return nil
}

// leads reports whether this node may count copies.
func leads(cluster command.Cluster) bool {
	if cluster == nil {
		return true
	}
	r := cluster.Role()
	return r.Serving || r.Waits
}

// copiesOf returns a function that counts the other nodes with the connection's last write on disk.
func copiesOf(c *command.Ctx) func() int64 {
	cluster, target := c.Cluster, c.Sess.LastWrite
	return func() int64 {
		if cluster == nil {
			return 0
		}
		return int64(cluster.Copies(target))
	}
}

// waitForCopies blocks until there are enough copies, the deadline passes, or another node leads. In
// the last case this node learns of no further copies.
func waitForCopies(c *command.Ctx, deadlineMilli int64, enough func() bool, reply func(out *resp.Writer)) {
	c.Wait(0, nil, deadlineMilli, reply)
	cluster, done := c.Cluster, c.Block.Done
	c.Block.Ready = func() bool { return enough() || !leads(cluster) }
	c.Block.Done = func(out *resp.Writer, why command.Wake) error {
		if !leads(cluster) && !enough() {
			return command.Error("UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)")
		}
		return done(out, why)
	}
}
