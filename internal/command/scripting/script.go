package scripting

import "github.com/hapaxkv/hapax/internal/command"

var scriptSubcommands = []command.Command{
	{
		Name: "load", Arity: 3, Flags: command.NoScript | command.Stale, Cats: "scripting", Run: load, Lock: command.LockEvery,
		Inner:   command.NoScript, // with Inner it can be suspended like a script, while it compiles
		Tips:    "request_policy:all_nodes response_policy:all_succeeded",
		Summary: "Keeps a script, so that EVALSHA can run it.", Since: "2.6.0",
		Complexity: "O(N) for N bytes of source", DocGroup: "scripting", Syntax: "script",
	},
	{
		Name: "exists", Arity: -3, Flags: command.NoScript, Cats: "scripting", Run: exists, Lock: command.LockEvery,
		Tips:    "request_policy:all_shards response_policy:agg_logical_and",
		Summary: "Tells which scripts the server has.", Since: "2.6.0",
		Complexity: "O(N) for N scripts", DocGroup: "scripting", Syntax: "sha1 [sha1 ...]",
	},
	{
		Name: "flush", Arity: -2, Flags: command.NoScript, Cats: "scripting", Run: flush, Lock: command.LockEvery,
		Tips:    "request_policy:all_nodes response_policy:all_succeeded",
		Summary: "Forgets all scripts.", Since: "2.6.0",
		Complexity: "O(N) for N scripts", DocGroup: "scripting", Syntax: "[ASYNC | SYNC]",
	},
	{
		Name: "kill", Arity: 2, Flags: command.NoScript | command.AllowBusy, Cats: "scripting", Run: kill(false),
		Tips:    "request_policy:all_shards response_policy:one_succeeded",
		Summary: "Ends the script that runs, unless it has written.", Since: "2.6.0",
		Complexity: "O(1)", DocGroup: "scripting",
	},
	{
		Name: "help", Arity: 2, Flags: command.Loading | command.Stale, Cats: "scripting", Run: help,
		Summary: "Describes the subcommands.", Since: "5.0.0",
		Complexity: "O(1)", DocGroup: "scripting",
	},
}

func load(c *command.Ctx) error {
	sha, err := c.Scripts.Load(c.Args[2])
	if err != nil {
		return err
	}
	c.Out.BulkString(sha)
	return nil
}

func exists(c *command.Ctx) error {
	c.Out.Array(len(c.Args) - 2)
	for _, sha := range c.Args[2:] {
		known := int64(0)
		if c.Scripts.Has(sha) {
			known = 1
		}
		c.Out.Int(known)
	}
	return nil
}

func flush(c *command.Ctx) error {
	if len(c.Args) > 3 || len(c.Args) == 3 && !command.Is(c.Args[2], "sync") && !command.Is(c.Args[2], "async") {
		return command.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
	}
	c.Scripts.Flush()
	return c.Say("OK")
}

func kill(function bool) func(*command.Ctx) error {
	return func(c *command.Ctx) error {
		if err := c.Scripts.Kill(function); err != nil {
			return err
		}
		return c.Say("OK")
	}
}

func help(c *command.Ctx) error {
	return command.Help(c,
		"EXISTS <sha1> [<sha1> ...]",
		"    Tell for each script whether the server has it.",
		"FLUSH [ASYNC|SYNC]",
		"    Forget all scripts. Both options do the same.",
		"KILL",
		"    End the script that runs, unless it has written.",
		"LOAD <script>",
		"    Keep a script, so that EVALSHA can run it, and return its SHA-1.",
	)
}
