// Package scripting has EVAL, SCRIPT, FCALL and FUNCTION. The server runs the scripts; this package
// reads the arguments.
//
// EVAL and FCALL are grouped. This is safe: the reply waits until everything that the script saw is durable,
// and no command waits within a script. A script rolls nothing back. What it wrote before an error
// stays, as in Redis. A script that takes long stops only its own connection.
package scripting

import "github.com/hapaxkv/hapax/internal/command"

// ofEval are the flags that EVAL and its variants share.
const ofEval = command.NoScript | command.Stale | command.SkipMonitor | command.NoMandatoryKeys | command.MovableKeys

// mayWrite are the flags of what a script may do, if it is not run by a command that only reads.
const mayWrite = command.Write | command.DenyOOM

// Family lists the commands about scripts.
var Family = []command.Command{
	{
		Name: "eval", Arity: -3, Flags: ofEval | command.MayReplicate, Inner: mayWrite, Cats: "scripting", Run: eval,
		Keys: keysAfterNumber("RW access update"), Group: command.Grouped, Lock: command.LockScript, OwnAdmission: true,
		Summary: "Runs a script in Lua.", Since: "2.6.0",
		Complexity: "Depends on the script.", DocGroup: "scripting", Syntax: "script numkeys [key [key ...]] [arg [arg ...]]",
	},
	{
		Name: "evalsha", Arity: -3, Flags: ofEval | command.MayReplicate, Inner: mayWrite, Cats: "scripting", Run: evalSHA,
		Keys: keysAfterNumber("RW access update"), Group: command.Grouped, Lock: command.LockScript, OwnAdmission: true,
		Summary: "Runs a script that the server has, by its SHA-1.", Since: "2.6.0",
		Complexity: "Depends on the script.", DocGroup: "scripting", Syntax: "sha1 numkeys [key [key ...]] [arg [arg ...]]",
	},
	{
		Name: "eval_ro", Arity: -3, Flags: ofEval | command.ReadOnly, Inner: command.ReadOnly, Cats: "scripting", Run: eval,
		Keys: keysAfterNumber("RO access"), Group: command.Grouped, Lock: command.LockScript,
		Summary: "Runs a script that may only read.", Since: "7.0.0",
		Complexity: "Depends on the script.", DocGroup: "scripting", Syntax: "script numkeys [key [key ...]] [arg [arg ...]]",
	},
	{
		Name: "evalsha_ro", Arity: -3, Flags: ofEval | command.ReadOnly, Inner: command.ReadOnly, Cats: "scripting", Run: evalSHA,
		Keys: keysAfterNumber("RO access"), Group: command.Grouped, Lock: command.LockScript,
		Summary: "Runs a script that the server has and that may only read, by its SHA-1.", Since: "7.0.0",
		Complexity: "Depends on the script.", DocGroup: "scripting", Syntax: "sha1 numkeys [key [key ...]] [arg [arg ...]]",
	},
	{
		Name: "script", Arity: -2, Sub: scriptSubcommands,
		Summary: "Contains the commands about the scripts that the server has.", Since: "2.6.0",
		Complexity: "Depends on subcommand.", DocGroup: "scripting",
	},
	{
		Name: "fcall", Arity: -3, Flags: ofEval | command.MayReplicate, Inner: mayWrite, Cats: "scripting", Run: fcall,
		Keys: keysAfterNumber("RW access update"), Group: command.Grouped, Lock: command.LockEvery, OwnAdmission: true,
		Summary: "Runs a function of a library.", Since: "7.0.0",
		Complexity: "Depends on the function.", DocGroup: "scripting", Syntax: "function numkeys [key [key ...]] [arg [arg ...]]",
	},
	{
		Name: "fcall_ro", Arity: -3, Flags: ofEval | command.ReadOnly, Inner: command.ReadOnly, Cats: "scripting", Run: fcall,
		Keys: keysAfterNumber("RO access"), Group: command.Grouped, Lock: command.LockEvery,
		Summary: "Runs a function that has the flag no-writes.", Since: "7.0.0",
		Complexity: "Depends on the function.", DocGroup: "scripting", Syntax: "function numkeys [key [key ...]] [arg [arg ...]]",
	},
	{
		Name: "function", Arity: -2, Sub: functionSubcommands,
		Summary: "Contains the commands about libraries of functions.", Since: "7.0.0",
		Complexity: "Depends on subcommand.", DocGroup: "scripting",
	},
}

func keysAfterNumber(flags string) []command.KeySpec {
	return []command.KeySpec{{Begin: 2, Step: 1, Counted: true, Flags: flags}}
}

func eval(c *command.Ctx) error {
	keys, argv, err := arguments(c)
	if err != nil {
		return err
	}
	return c.Scripts.Eval(c.Args[1], keys, argv, c.Cmd.Flags&command.ReadOnly != 0)
}

func evalSHA(c *command.Ctx) error {
	keys, argv, err := arguments(c)
	if err != nil {
		return err
	}
	return c.Scripts.EvalSHA(c.Args[1], keys, argv, c.Cmd.Flags&command.ReadOnly != 0)
}

// arguments splits what follows the number of keys into KEYS and ARGV.
func arguments(c *command.Ctx) (keys, argv [][]byte, err error) {
	n, err := command.IntArg(c.Args[2])
	rest := c.Args[3:]
	switch {
	case err != nil:
		return nil, nil, err
	case n > int64(len(rest)):
		return nil, nil, command.Error("ERR Number of keys can't be greater than number of args")
	case n < 0:
		return nil, nil, command.Error("ERR Number of keys can't be negative")
	}
	return rest[:n], rest[n:], nil
}
