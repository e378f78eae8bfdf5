package scripting

import (
	"cmp"

	"github.com/hapaxkv/hapax/internal/base/quarantine"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/lua/functions"
	"github.com/hapaxkv/hapax/internal/snapshot/rdb"
)

func loadLibrary(c *command.Ctx) error {
	policy, last := functions.Append, len(c.Args)-1
	for _, option := range c.Args[2:last] {
		if !command.Is(option, "replace") {
			return command.Error("ERR Unknown option given: " + string(option))
		}
		policy = functions.Replace
	}
	code := string(c.Args[last])
	name, err := functions.NameIn(code)
	if err != nil {
		return err
	}
	if policy == functions.Append && c.Tx.Libraries().Named(name) != nil {
		return functions.Exists(name)
	}
	if err := addLibraries(c, policy, func(ch *functions.Change) error { return ch.Add(code) }); err != nil {
		return err
	}
	c.Out.BulkString(name)
	return nil
}

// addLibraries stores all libraries that fill adds, or none.
func addLibraries(c *command.Ctx, policy functions.Policy, fill func(*functions.Change) error) error {
	return c.Scripts.WithLibraries(func(c *command.Ctx, set *functions.Set) error {
		change := set.NewChange(policy)
		if err := fill(change); err != nil {
			return err
		}
		logBytes, err := change.Check()
		if err != nil {
			return err
		}
		if err := c.Room.ToGrow(logBytes); err != nil { // a payload may be compressed
			return err
		}
		if err := c.Scripts.BeginToWrite(); err != nil {
			return err
		}
		change.Store(c.Tx)
		return nil
	})
}

var payloadErrors = map[error]error{
	rdb.ErrPayload:      command.Error("ERR DUMP payload version or checksum are wrong"),
	rdb.ErrFormat:       command.Error("ERR Failed loading library payload"),
	rdb.ErrNoLibrary:    command.Error("ERR given type is not a function"),
	rdb.ErrEarlyLibrary: command.Error("ERR Pre-GA function format not supported"),
	rdb.ErrTooLong:      command.ErrTooLong,
}

func restoreLibraries(c *command.Ctx) error {
	policy := functions.Append
	switch {
	case len(c.Args) > 4:
		return c.WrongSubcommand()
	case len(c.Args) == 3, command.Is(c.Args[3], "append"):
	case command.Is(c.Args[3], "replace"):
		policy = functions.Replace
	case command.Is(c.Args[3], "flush"):
		policy = functions.Flush
	default:
		return command.Error("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
	}
	err := addLibraries(c, policy, func(ch *functions.Change) error { return rdb.ReadLibraries(c.Args[2], c.MaxBulk(), ch.Add) })
	if err != nil {
		return cmp.Or(payloadErrors[err], err)
	}
	return c.Say("OK")
}

func deleteLibrary(c *command.Ctx) error {
	name := string(c.Args[2])
	switch {
	case c.Tx.Libraries().Named(name) != nil:
		c.Tx.DeleteLibrary(name)
		c.Scripts.PruneLibraries()
	case name == quarantine.Marker && c.Tx.Quarantined():
		c.Tx.SetQuarantined(false)
	default:
		return command.Error("ERR Library not found")
	}
	return c.Say("OK")
}

func flushLibraries(c *command.Ctx) error {
	switch {
	case len(c.Args) > 3:
		return c.WrongSubcommand()
	case len(c.Args) == 3 && !command.Is(c.Args[2], "sync") && !command.Is(c.Args[2], "async"):
		return command.Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
	}
	c.Tx.FlushLibraries()
	c.Scripts.PruneLibraries()
	return c.Say("OK")
}
