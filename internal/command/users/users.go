// Package users has the commands about users and their permissions. The rules themselves are in
// package acl.
package users

import (
	"strings"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/command"
)

const (
	forAll   = command.NoScript | command.Loading | command.Stale
	forAdmin = forAll | command.Admin
)

// Family has the command ACL.
var Family = []command.Command{{
	Name: "acl", Arity: -2, Sub: subcommands,
	Summary: "A container for commands about users and their permissions.", Since: "6.0.0",
	Complexity: "Depends on subcommand.", DocGroup: "server",
}}

var subcommands = []command.Command{
	{
		Name: "cat", Arity: -2, Flags: forAll, Run: categories,
		Summary: "Lists the categories, or the commands in one.", Since: "6.0.0",
		Complexity: "O(N) for N commands", DocGroup: "server", Syntax: "[category]",
	},
	{
		Name: "deluser", Arity: -3, Flags: forAdmin, Run: deleteUsers,
		Summary: "Deletes users and closes their connections.", Since: "6.0.0",
		Complexity: "O(N) for N connections", DocGroup: "server", Syntax: "username [username ...]",
	},
	{
		Name: "dryrun", Arity: -4, Flags: forAdmin, Run: dryRun,
		Summary: "Tells whether a user may run a command, without running it.", Since: "7.0.0",
		Complexity: "O(1)", DocGroup: "server", Syntax: "username command [arg [arg ...]]",
	},
	{
		Name: "genpass", Arity: -2, Flags: forAll, Run: generatePassword,
		Summary: "Generates a random password.", Since: "6.0.0",
		Complexity: "O(1)", DocGroup: "server", Syntax: "[bits]",
	},
	{
		Name: "getuser", Arity: 3, Flags: forAdmin, Run: getUser,
		Summary: "Shows the rules of a user.", Since: "6.0.0",
		Complexity: "O(N) for N rules", DocGroup: "server", Syntax: "username",
	},
	{
		Name: "help", Arity: 2, Flags: command.Loading | command.Stale, Run: help,
		Summary: "Lists ACL's subcommands.", Since: "6.0.0",
		Complexity: "O(1)", DocGroup: "server",
	},
	{
		Name: "list", Arity: 2, Flags: forAdmin, Run: list,
		Summary: "Lists the users with their rules, as in a configuration file.", Since: "6.0.0",
		Complexity: "O(N) for N users", DocGroup: "server",
	},
	{
		Name: "load", Arity: 2, Flags: forAdmin, Run: load,
		Summary: "Replaces all users by those in the ACL file.", Since: "6.0.0",
		Complexity: "O(N) for N users", DocGroup: "server",
	},
	{
		Name: "log", Arity: -2, Flags: forAdmin, Run: denials,
		Summary: "Shows the latest denied commands and logins.", Since: "6.0.0",
		Complexity: "O(N) for N entries", DocGroup: "server", Syntax: "[count | RESET]",
	},
	{
		Name: "save", Arity: 2, Flags: forAdmin, Run: save,
		Summary: "Writes all users to the ACL file.", Since: "6.0.0",
		Complexity: "O(N) for N users", DocGroup: "server",
	},
	{
		Name: "setuser", Arity: -3, Flags: forAdmin, Run: setUser,
		Summary: "Creates a user or changes its rules.", Since: "6.0.0",
		Complexity: "O(N) for N rules", DocGroup: "server", Syntax: "username [rule [rule ...]]",
	},
	{
		Name: "users", Arity: 2, Flags: forAdmin, Run: names,
		Summary: "Lists the names of the users.", Since: "6.0.0",
		Complexity: "O(N) for N users", DocGroup: "server",
	},
	{
		Name: "whoami", Arity: 2, Flags: forAll, Run: whoAmI,
		Summary: "Tells the user of the connection.", Since: "6.0.0",
		Complexity: "O(1)", DocGroup: "server",
	},
}

func setUser(c *command.Ctx) error {
	name, rules := string(c.Args[2]), command.Strings(c.Args[3:])
	command.Redact(c.Args[2:])
	if err := c.Users.Set(name, rules); err != nil {
		return replyOf(err)
	}
	c.Access.Enforce()
	return c.Say("OK")
}

// replyOf makes an error of package acl the reply. It may repeat what the client sent.
func replyOf(err error) error {
	text := err.Error()
	return command.Error("ERR " + command.Echo([]byte(text), len(text)))
}

func deleteUsers(c *command.Ctx) error {
	given := command.Strings(c.Args[2:])
	command.Redact(c.Args[2:])
	deleted, err := c.Users.Delete(given)
	if err != nil {
		return replyOf(err)
	}
	c.Access.Enforce()
	c.Out.Int(int64(deleted))
	return nil
}

func load(c *command.Ctx) error {
	if err := c.Access.LoadUsers(); err != nil {
		return err
	}
	c.Access.Enforce()
	return c.Say("OK")
}

func save(c *command.Ctx) error {
	if err := c.Access.SaveUsers(); err != nil {
		return err
	}
	return c.Say("OK")
}

// dryRun replies with a string, not with an error, if the user may not run the command.
func dryRun(c *command.Ctx) error {
	user := c.Users.Get(string(c.Args[2]))
	if user == nil {
		return command.Error("ERR User '" + command.Echo(c.Args[2], len(c.Args[2])) + "' not found")
	}
	args := c.Args[3:]
	row, err := c.Table.Resolve(args)
	if row == nil {
		return command.Error("ERR Command '" + command.Echo(args[0], len(args[0])) + "' not found")
	}
	if err != nil {
		return err
	}
	may := "User " + user.Name + " has no permissions to "
	switch why, at := row.Check(user.Rights(), args); why {
	case acl.DeniedCommand:
		c.Out.BulkString(may + "run the '" + row.DeniedName(at) + "' command")
	case acl.DeniedKey:
		c.Out.BulkString(may + "access the '" + string(args[at]) + "' key")
	case acl.DeniedChannel:
		c.Out.BulkString(may + "access the '" + string(args[at]) + "' channel")
	default:
		c.Out.Simple("OK")
	}
	return nil
}

const maxPasswordBits = 4096

func generatePassword(c *command.Ctx) error {
	bits := int64(256)
	if len(c.Args) > 3 {
		return c.WrongSubcommand()
	}
	if len(c.Args) == 3 {
		var err error
		if bits, err = command.IntArg(c.Args[2]); err != nil {
			return err
		}
	}
	if bits <= 0 || bits > maxPasswordBits {
		return command.Error("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
	}
	c.Out.BulkString(acl.RandomDigits(int(bits+3) / 4))
	return nil
}

func help(c *command.Ctx) error {
	return command.Help(c, strings.Split(helpText, "\n")...)
}

const helpText = `CAT [<category>]
    List all commands that belong to <category>, or all command categories
    when no category is specified.
DELUSER <username> [<username> ...]
    Delete a list of users.
DRYRUN <username> <command> [<arg> ...]
    Returns whether the user can execute the given command without executing the command.
GETUSER <username>
    Get the user's details.
GENPASS [<bits>]
    Generate a secure 256-bit user password. The optional ` + "`bits`" + ` argument can
    be used to specify a different size.
LIST
    Show users details in config file format.
LOAD
    Reload users from the ACL file.
LOG [<count> | RESET]
    Show the ACL log entries.
SAVE
    Save the current config to the ACL file.
SETUSER <username> <attribute> [<attribute> ...]
    Create or modify a user with the specified attributes.
USERS
    List all the registered usernames.
WHOAMI
    Return the current connection username.`
