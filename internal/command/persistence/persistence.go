// Package persistence has the commands that take snapshots. A snapshot runs in the
// background, one at a time. If a client asks for another one meanwhile, it is refused or
// scheduled, as Redis does with its child processes. Unlike in Redis, an automatic snapshot never
// causes a refusal. SAVE blocks only its own connection.
//
// None is grouped. A snapshot starts only when all earlier commands of the connection are
// durable, so it contains their changes. In a cluster, SAVE and BGSAVE first wait until this node
// has everything that was acknowledged, because users take their files as backups.
package persistence

import (
	"errors"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/resp"
)

// ofSnapshot are the flags that SAVE, BGSAVE and BGREWRITEAOF share.
const ofSnapshot = command.Admin | command.NoScript | command.NoAsyncLoading

// Family lists the commands about snapshots.
var Family = []command.Command{
	{
		Name: "save", Arity: 1, Flags: ofSnapshot | command.NoMulti, Run: save,
		Summary: "Takes a snapshot and waits for its end; other connections go on.", Since: "1.0.0",
		Complexity: "O(N) for N keys", DocGroup: "server",
	},
	{
		Name: "bgsave", Arity: -1, Flags: ofSnapshot, Run: bgSave,
		Summary: "Starts a snapshot in the background, or cancels one.", Since: "1.0.0",
		Complexity: "O(1)", DocGroup: "server", Syntax: "[SCHEDULE | CANCEL]",
	},
	{
		Name: "lastsave", Arity: 1, Flags: command.Loading | command.Stale | command.Fast, Cats: "admin dangerous", Run: lastSave,
		Tips:    "nondeterministic_output",
		Summary: "Tells when the last snapshot that succeeded was taken.", Since: "1.0.0",
		Complexity: "O(1)", DocGroup: "server",
	},
	{
		Name: "bgrewriteaof", Arity: 1, Flags: ofSnapshot, Run: bgRewriteAOF,
		Summary: "Starts a snapshot in the background, so that the log gets short.", Since: "1.0.0",
		Complexity: "O(1)", DocGroup: "server",
	},
	{
		Name: "purge", Arity: 1, Flags: ofSnapshot | command.Write | command.NoMulti, Lock: command.LockEvery, Run: purge,
		Summary: "Removes erased, deleted and expired data from all files, and waits for that.", Since: "0.1.0",
		Complexity: "O(N) for N keys", DocGroup: "server",
	},
}

const errSaving = command.Error("ERR Background save already in progress")

const errBehind = command.Error("ERR No snapshot was taken, because it could lack acknowledged writes: " +
	"this node is behind, or reaches no leader with a majority. Try again, or use another node")

const errBehindInMulti = command.Error("ERR In a transaction, only the leader can take a snapshot that has all acknowledged writes")

// A client of leader-port cannot know which node has served it. It would copy an old file of another one.
const errLeaderPort = command.Error("ERR No snapshot was taken, because leader-port does not tell on which node the file would be. " +
	"Use the port of the node whose file you copy")

// catchUp returns a function that tells whether the store has all acknowledged writes, or why not.
func catchUp(cluster command.Cluster) func() (over bool, err error) {
	if cluster == nil {
		return func() (bool, error) { return true, nil }
	}
	outcome := cluster.CatchUp()
	return func() (bool, error) {
		over, current := outcome()
		if over && !current {
			return true, errBehind
		}
		return over, nil
	}
}

func save(c *command.Ctx) error {
	if c.Sess.Origin != nil {
		return errLeaderPort
	}
	s := &saving{snapshots: c.Snapshots, caughtUp: catchUp(c.Cluster)}
	if s.over() && s.err != nil {
		return s.err
	}
	c.Block = &command.Block{
		Firm:  true,
		Ready: s.over,
		Done: func(out *resp.Writer, _ command.Wake) error {
			if s.over() && s.err == nil {
				out.Simple("OK")
			}
			return s.err
		},
	}
	return nil
}

// saving is a SAVE that waits: first for the other nodes, then for its snapshot.
type saving struct {
	snapshots command.Snapshots
	caughtUp  func() (over bool, err error)
	number    int64 // of the snapshot; 0 until it is started or scheduled
	err       error
}

// over does the next step if it can, and tells whether SAVE has its result.
func (s *saving) over() bool {
	if s.number == 0 && s.err == nil {
		over, err := s.caughtUp()
		if s.err = err; !over || err != nil {
			return over
		}
		s.number, s.err = startSave(s.snapshots)
	}
	if s.err != nil {
		return true
	}
	over, err := s.snapshots.Over(s.number)
	if over && err != nil {
		s.err = snapshotError(err)
	}
	return over
}

// startSave returns the number of a snapshot that starts now, or as soon as the running one has ended. If
// the running one was started by BGSAVE, SAVE fails, as in Redis. A running snapshot that
// shortens the log, or that another SAVE started, is no reason to fail: Redis too runs SAVE
// beside or after these.
func startSave(snapshots command.Snapshots) (number int64, err error) {
	number, err = snapshots.Start(cause.Save)
	if errors.Is(err, command.ErrSnapshotRunning) {
		if view := snapshots.View(); view.Running == cause.BgSave && !view.Automatic {
			return 0, errSaving
		}
		return snapshots.Schedule(cause.Save), nil
	}
	if err != nil {
		return 0, snapshotError(err)
	}
	return number, nil
}

// snapshotError is the error for a client whose snapshot failed.
func snapshotError(err error) error {
	return command.Error("ERR " + command.OneLine.Replace(err.Error()))
}

func bgSave(c *command.Ctx) error {
	schedule := false
	switch args := c.Args[1:]; {
	case len(args) == 0:
	case len(args) == 1 && command.Is(args[0], "schedule"):
		schedule = true
	case len(args) == 1 && command.Is(args[0], "cancel"):
		return cancelSave(c)
	default:
		return command.ErrSyntax
	}
	if c.Sess.Origin != nil {
		return errLeaderPort
	}
	cluster, snapshots := c.Cluster, c.Snapshots
	if cluster == nil {
		return startBgSave(snapshots, schedule, c.Out)
	}
	caughtUp := catchUp(cluster)
	c.Block = &command.Block{
		Firm:  true,
		Ready: func() bool { over, _ := caughtUp(); return over },
		Done: func(out *resp.Writer, why command.Wake) error {
			if why == command.WakeDenied && !cluster.Role().Serving {
				return errBehindInMulti
			}
			if _, err := caughtUp(); err != nil {
				return err
			}
			return startBgSave(snapshots, schedule, out)
		},
	}
	return nil
}

func startBgSave(snapshots command.Snapshots, schedule bool, out *resp.Writer) error {
	_, err := snapshots.Start(cause.BgSave)
	switch {
	case err == nil:
		out.Simple("Background saving started")
		return nil
	case !errors.Is(err, command.ErrSnapshotRunning):
		return snapshotError(err)
	case snapshots.View().Running != cause.Rewrite:
		return errSaving
	case schedule:
		snapshots.Schedule(cause.BgSave)
		out.Simple("Background saving scheduled")
		return nil
	}
	return command.Error("ERR Another child process is active (AOF?): can't BGSAVE right now. " +
		"Use BGSAVE SCHEDULE in order to schedule a BGSAVE whenever possible.")
}

// cancelSave cancels the scheduled BGSAVE, or else the running snapshot if SAVE or BGSAVE
// started it. Valkey 8.1 does the same.
func cancelSave(c *command.Ctx) error {
	switch view := c.Snapshots.View(); {
	case view.SaveScheduled:
		c.Snapshots.Unschedule()
		return c.Say("Scheduled background saving cancelled")
	case view.Running == cause.Save || view.Running == cause.BgSave:
		c.Snapshots.Cancel()
		return c.Say("Background saving cancelled")
	}
	return command.Error("ERR Background saving is currently not in progress or scheduled")
}

func lastSave(c *command.Ctx) error {
	c.Out.Int(c.Snapshots.View().LastSaveMilli / 1000)
	return nil
}

func bgRewriteAOF(c *command.Ctx) error {
	_, err := c.Snapshots.Start(cause.Rewrite)
	if err == nil {
		return c.Say("Background append only file rewriting started")
	}
	switch view := c.Snapshots.View(); {
	case !errors.Is(err, command.ErrSnapshotRunning):
		return snapshotError(err)
	case view.Running == cause.Rewrite && !view.Automatic:
		return command.Error("ERR Background append only file rewriting already in progress")
	}
	c.Snapshots.Schedule(cause.Rewrite)
	return c.Say("Background append only file rewriting scheduled")
}

// purge writes its request to the log, so it reaches every node of a cluster. It waits only for this one.
func purge(c *command.Ctx) error {
	snapshots, request := c.Snapshots, c.Tx.RequestPurge()
	c.Block = &command.Block{
		Firm:  true,
		Ready: func() bool { over, _ := snapshots.Purged(request); return over },
		Done: func(out *resp.Writer, _ command.Wake) error {
			if _, err := snapshots.Purged(request); err != nil {
				return snapshotError(err)
			}
			out.Simple("OK")
			return nil
		},
	}
	return nil
}
