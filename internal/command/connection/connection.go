// Package connection has the commands about a client's own connection. They do not touch
// the keys.
//
// Only PING and ECHO are grouped. This is safe: neither blocks nor writes, so there
// is never anything to roll back. Their replies go to the connection's buffer in the order
// of the requests, and wait there for the earlier replies. Clients send them between the
// data commands of a pipeline (connection pools check a connection with PING), so running
// them only after the earlier replies were sent would slow the pipeline down. All other
// commands change or close the session, or look at other sessions, and a client sends them
// about once per connection.
package connection

import (
	"slices"

	"github.com/hapaxkv/hapax/internal/command"
)

// ofConnection are the flags that nearly every command here has.
const ofConnection = command.NoScript | command.Loading | command.Stale

// Family lists the commands about connections.
var Family = []command.Command{
	{
		Name: "ping", Arity: -1, Flags: command.Fast, Cats: "connection", Group: command.Grouped, ProbesWrites: true, SubscribedMode: true, Run: ping,
		Tips:    "request_policy:all_shards response_policy:all_succeeded",
		Summary: "Answers PONG or the message, which shows that the server lives.", Since: "1.0.0",
		Complexity: "O(1)", DocGroup: "connection", Syntax: "[message]",
	},
	{
		Name: "echo", Arity: 2, Flags: command.Fast | command.Loading | command.Stale, Cats: "connection", Group: command.Grouped, Run: echoMessage,
		Summary: "Answers the message.", Since: "1.0.0",
		Complexity: "O(1)", DocGroup: "connection", Syntax: "message",
	},
	{
		Name: "hello", Arity: -1, Flags: ofConnection | command.Fast | command.NoAuth | command.AllowBusy, Cats: "connection", Login: userOfHello, Run: hello,
		Summary: "Greets the server, chooses the protocol version, authenticates and names the connection.",
		Since:   "6.0.0", Complexity: "O(1)", DocGroup: "connection",
		Syntax: "[protover [AUTH username password] [SETNAME clientname]]",
	},
	{
		Name: "auth", Arity: -2, Flags: ofConnection | command.Fast | command.NoAuth | command.AllowBusy, Cats: "connection", Login: userOfAuth, Run: auth,
		Summary: "Authenticates the connection.", Since: "1.0.0",
		Complexity: "O(N) for a password of N bytes", DocGroup: "connection", Syntax: "[username] password",
	},
	{
		Name: "select", Arity: 2, Flags: command.Loading | command.Stale | command.Fast, Cats: "connection", Run: selectDB,
		Summary: "Chooses the connection's database.", Since: "1.0.0",
		Complexity: "O(1)", DocGroup: "connection", Syntax: "index",
	},
	{
		Name: "quit", Arity: -1, Flags: ofConnection | command.Fast | command.NoAuth | command.AllowBusy, Cats: "connection", AtOnce: true, SubscribedMode: true, Run: quit,
		Summary: "Closes the connection after the replies before it.", Since: "1.0.0",
		Complexity: "O(1)", DocGroup: "connection",
		DeprecatedSince: "7.2.0", ReplacedBy: "just closing the connection",
	},
	{
		Name: "reset", Arity: 1, Flags: ofConnection | command.Fast | command.NoAuth | command.AllowBusy, Cats: "connection", AtOnce: true, SubscribedMode: true, Run: reset,
		Summary: "Puts the connection back into the state of a new one.", Since: "6.2.0",
		Complexity: "O(1)", DocGroup: "connection",
	},
	{
		Name: "client", Arity: -2, Sub: slices.Concat(clientSubcommands, trackingSubcommands),
		Summary: "A container for commands about connections.", Since: "2.4.0",
		Complexity: "Depends on subcommand.", DocGroup: "connection",
	},
}

// ping replies in subscribed mode with an array, like a message.
func ping(c *command.Ctx) error {
	if len(c.Args) > 2 {
		return command.WrongArity(c.Cmd)
	}
	var message []byte
	if len(c.Args) == 2 {
		message = c.Args[1]
	}
	switch {
	case c.Sess.SubscribedMode():
		c.Out.Array(2)
		c.Out.BulkString("pong")
		c.Out.Bulk(message)
	case len(c.Args) == 1:
		c.Out.Simple("PONG")
	default:
		c.Out.Bulk(message)
	}
	return nil
}

func echoMessage(c *command.Ctx) error {
	c.Out.Bulk(c.Args[1])
	return nil
}

func selectDB(c *command.Ctx) error {
	db, err := c.DBArg(c.Args[1])
	if (db != 0 || err == command.ErrDBRange) && c.HasSlots() {
		return c.NeedsDatabases()
	}
	if err != nil {
		return err
	}
	c.Sess.DB = db
	c.Out.Simple("OK")
	return nil
}

func quit(c *command.Ctx) error {
	c.Sess.CloseAfter = true
	c.Out.Simple("OK")
	return nil
}

// reset keeps what Redis keeps: the connection's id, and the library name and version from
// CLIENT SETINFO, because the library is still the same.
func reset(c *command.Ctx) error {
	c.EndTransaction()
	s := c.Sess
	if s.Subscriptions.Any() {
		c.PubSub.UnsubscribeAll()
	}
	if s.Monitor {
		c.Clients.Unmonitor()
	}
	c.Tracking.Off(s.Cache)
	s.DB, s.Name, s.User = 0, "", c.Users.Default
	s.NoEvict, s.NoTouch, s.ReadOnly = false, false, false
	if s.Reply == command.ReplyOff { // after CLIENT REPLY SKIP the reply of RESET is still dropped, as in Redis
		s.Reply = command.ReplyOn
	}
	s.Authenticated = s.User.Rights().Open()
	c.SetProto(2)
	c.Out.Simple("RESET")
	return nil
}
