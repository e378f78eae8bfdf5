// Package streams has the commands for streams and their consumer groups. Every handler checks its
// arguments, the types of its keys and its groups before its first write.
//
// Grouped are the commands that applications use most. This is safe: none blocks or changes its
// session, and each sends one reply in the order of the requests. XADD can write more than once: it
// adds the entry, then trims the stream and forgets old message ids. Only the first write can fail.
package streams

import "github.com/hapaxkv/hapax/internal/command"

// Key specifications that several commands share, with the flags of COMMAND INFO.
var (
	access  = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO access"}}
	updates = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW update"}}
	deletes = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW delete"}}
)

// subKey is the key of a subcommand.
func subKey(flags string) []command.KeySpec {
	return []command.KeySpec{{Begin: 2, Last: 2, Step: 1, Flags: flags}}
}

// readKeys are the keys of XREAD and XREADGROUP.
func readKeys(after int) []command.KeySpec {
	return []command.KeySpec{{Keyword: "STREAMS", After: after, Find: firstStream, Half: true, Flags: "RO access"}}
}

// firstStream returns the position of the first key of XREAD or XREADGROUP.
func firstStream(args [][]byte) int {
	for i := 1; i < len(args)-1; i++ {
		switch arg := args[i]; {
		case command.Is(arg, "streams"):
			return i + 1
		case command.Is(arg, "block"), command.Is(arg, "count"), command.Is(arg, "claim"):
			i++
		case command.Is(arg, "group"):
			i += 2
		case !command.Is(arg, "noack"):
			return 0
		}
	}
	return 0
}

const anyOutput = "nondeterministic_output"

// Family lists the commands about streams.
var Family = []command.Command{
	{
		Name: "xadd", Arity: -5, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "stream",
		Keys: updates, Group: command.Grouped, Run: add, Tips: anyOutput,
		Summary: "Appends an entry to a stream.", Since: "5.0.0",
		Complexity: "O(1), and O(N) for N entries that are trimmed",
		DocGroup:   "stream",
		Syntax: "key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [IDMPAUTO producer-id | IDMP producer-id idempotent-id] " +
			"[< MAXLEN | MINID > [= | ~] threshold [LIMIT count]] < * | id > field value [field value ...]",
	},
	{
		Name: "xlen", Arity: 2, Flags: command.ReadOnly | command.Fast, Cats: "stream",
		Keys: []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO"}}, Group: command.Grouped, Run: size,
		Summary: "Counts the entries of a stream.", Since: "5.0.0",
		Complexity: "O(1)", DocGroup: "stream", Syntax: "key",
	},
	{
		Name: "xrange", Arity: -4, Flags: command.ReadOnly, Cats: "stream",
		Keys: access, Group: command.Grouped, Unbounded: true, Run: forwards,
		Summary: "Lists entries in a range of ids.", Since: "5.0.0",
		Complexity: "O(log(N)+M) for N entries, M of them returned",
		DocGroup:   "stream", Syntax: "key start end [COUNT count]",
	},
	{
		Name: "xrevrange", Arity: -4, Flags: command.ReadOnly, Cats: "stream",
		Keys: access, Group: command.Grouped, Unbounded: true, Run: backwards,
		Summary: "Lists entries in a range of ids, the last one first.", Since: "5.0.0",
		Complexity: "O(log(N)+M) for N entries, M of them returned",
		DocGroup:   "stream", Syntax: "key end start [COUNT count]",
	},
	{
		Name: "xdel", Arity: -3, Flags: command.Write | command.Fast, Cats: "stream",
		Keys: deletes, Group: command.Grouped, Run: remove,
		Summary: "Removes entries from a stream.", Since: "5.0.0",
		Complexity: "O(log(N)) for each id, with N entries",
		DocGroup:   "stream", Syntax: "key id [id ...]",
	},
	{
		Name: "xdelex", Arity: -5, Flags: command.Write | command.Fast, Cats: "stream",
		Keys: deletes, Group: command.Grouped, Run: removeChecked,
		Summary: "Removes entries from a stream, with regard to its consumer groups.", Since: "8.2.0",
		Complexity: "O(G*log(N)) for each id, with N entries and G groups",
		DocGroup:   "stream", Syntax: "key [KEEPREF | DELREF | ACKED] <IDS numids id [id ...]>",
	},
	{
		Name: "xtrim", Arity: -4, Flags: command.Write, Cats: "stream",
		Keys: deletes, Run: trim, Tips: anyOutput,
		Summary: "Removes the oldest entries of a stream.", Since: "5.0.0",
		Complexity: "O(N) for N entries that are removed",
		DocGroup:   "stream", Syntax: "key < MAXLEN | MINID > [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]",
	},
	{
		Name: "xread", Arity: -4, Flags: command.ReadOnly | command.Blocking | command.MovableKeys, Cats: "stream",
		Keys: readKeys(1), Run: read,
		Summary: "Reads new entries of streams, and can wait for them.", Since: "5.0.0",
		Complexity: "O(log(N)+M) for each stream of N entries, M of them returned",
		DocGroup:   "stream", Syntax: "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]",
	},
	{
		Name: "xreadgroup", Arity: -7, Flags: command.Write | command.Blocking | command.MovableKeys, Cats: "stream",
		Keys: readKeys(4), Run: readGroup,
		Summary: "Gives new entries of streams to a consumer of a group, and can wait for them.", Since: "5.0.0",
		Complexity: "O(M*log(N)) for each stream of N entries, M of them returned, and O(P) for P pending entries with CLAIM",
		DocGroup:   "stream",
		Syntax:     "<GROUP group consumer> [COUNT count] [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK] STREAMS key [key ...] id [id ...]",
	},
	{
		Name: "xack", Arity: -4, Flags: command.Write | command.Fast, Cats: "stream",
		Keys: updates, Group: command.Grouped, Run: acknowledge,
		Summary: "Acknowledges entries that a consumer has processed.", Since: "5.0.0",
		Complexity: "O(log(N)) for each id, with N pending entries",
		DocGroup:   "stream", Syntax: "key group id [id ...]",
	},
	{
		Name: "xackdel", Arity: -6, Flags: command.Write | command.Fast, Cats: "stream",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW update delete"}},
		Group: command.Grouped, Run: acknowledgeAndRemove,
		Summary: "Acknowledges entries and removes them from the stream.", Since: "8.2.0",
		Complexity: "O(G*log(N)) for each id, with N entries and G groups",
		DocGroup:   "stream", Syntax: "key group [KEEPREF | DELREF | ACKED] <IDS numids id [id ...]>",
	},
	{
		Name: "xnack", Arity: -7, Flags: command.Write | command.Fast, Cats: "stream",
		Keys: updates, Run: release,
		Summary: "Releases pending entries, so that other consumers can claim them at once.", Since: "8.8.0",
		Complexity: "O(log(N)) for each id, with N pending entries",
		DocGroup:   "stream", Syntax: "key group <SILENT | FAIL | FATAL> <IDS numids id [id ...]> [RETRYCOUNT count] [FORCE]",
	},
	{
		Name: "xpending", Arity: -3, Flags: command.ReadOnly, Cats: "stream",
		Keys: access, Run: pending, Tips: anyOutput,
		Summary: "Lists entries that consumers have got and not acknowledged.", Since: "5.0.0",
		Complexity: "O(log(N)+M) for N pending entries, M of them looked at",
		DocGroup:   "stream", Syntax: "key group [[IDLE min-idle-time] start end count [consumer]]",
	},
	{
		Name: "xclaim", Arity: -6, Flags: command.Write | command.Fast, Cats: "stream",
		Keys: updates, Run: claim, Tips: anyOutput,
		Summary: "Gives pending entries to another consumer.", Since: "5.0.0",
		Complexity: "O(log(N)) for each id, with N pending entries",
		DocGroup:   "stream",
		Syntax: "key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-milliseconds] " +
			"[RETRYCOUNT count] [FORCE] [JUSTID] [LASTID lastid]",
	},
	{
		Name: "xautoclaim", Arity: -6, Flags: command.Write | command.Fast, Cats: "stream",
		Keys: deletes, Run: autoClaim, Tips: anyOutput,
		Summary: "Gives entries that have been pending for long to another consumer.", Since: "6.2.0",
		Complexity: "O(M*log(N)) for N pending entries, M of them looked at",
		DocGroup:   "stream", Syntax: "key group consumer min-idle-time start [COUNT count] [JUSTID]",
	},
	{
		Name: "xgroup", Arity: -2, Sub: groupFamily,
		Summary: "Changes consumer groups.", Since: "5.0.0",
		Complexity: "Depends on the subcommand.", DocGroup: "stream",
	},
	{
		Name: "xinfo", Arity: -2, Sub: infoFamily,
		Summary: "Describes streams and their consumer groups.", Since: "5.0.0",
		Complexity: "Depends on the subcommand.", DocGroup: "stream",
	},
	{
		Name: "xsetid", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "stream",
		Keys: updates, Run: setID,
		Summary: "Sets the last id of a stream. It is for tools that copy streams.", Since: "5.0.0",
		Complexity: "O(1)", DocGroup: "stream", Syntax: "key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]",
	},
	{
		Name: "xcfgset", Arity: -2, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "stream",
		Keys: updates, Run: configure,
		Summary: "Sets how long a stream remembers the message ids of producers.", Since: "8.6.0",
		Complexity: "O(1)", DocGroup: "stream", Syntax: "key [IDMP-DURATION seconds] [IDMP-MAXSIZE count]",
	},
	{
		Name: "xidmprecord", Arity: 5, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "stream",
		Keys: updates, Run: recordMessage,
		Summary: "Gives a message id to an entry. It is for tools that copy streams.", Since: "8.6.2",
		Complexity: "O(log(N)) for N entries", DocGroup: "stream", Syntax: "key producer-id idempotent-id id",
	},
}

var groupFamily = []command.Command{
	{
		Name: "create", Arity: -5, Flags: command.Write | command.DenyOOM, Cats: "stream",
		Keys: subKey("RW insert"), Run: createGroup,
		Summary: "Creates a consumer group.", Since: "5.0.0",
		Complexity: "O(1)", DocGroup: "stream", Syntax: "key group < id | $ > [MKSTREAM] [ENTRIESREAD entries-read]",
	},
	{
		Name: "createconsumer", Arity: 5, Flags: command.Write | command.DenyOOM, Cats: "stream",
		Keys: subKey("RW insert"), Run: createConsumer,
		Summary: "Creates a consumer in a group.", Since: "6.2.0",
		Complexity: "O(1)", DocGroup: "stream", Syntax: "key group consumer",
	},
	{
		Name: "delconsumer", Arity: 5, Flags: command.Write, Cats: "stream",
		Keys: subKey("RW delete"), Run: removeConsumer,
		Summary: "Removes a consumer with its pending entries.", Since: "5.0.0",
		Complexity: "O(N) for N pending entries of the consumer", DocGroup: "stream", Syntax: "key group consumer",
	},
	{
		Name: "destroy", Arity: 4, Flags: command.Write, Cats: "stream",
		Keys: subKey("RW delete"), Run: destroyGroup,
		Summary: "Removes a consumer group.", Since: "5.0.0",
		Complexity: "O(N) for N pending entries of the group", DocGroup: "stream", Syntax: "key group",
	},
	{
		Name: "setid", Arity: -5, Flags: command.Write, Cats: "stream",
		Keys: subKey("RW update"), Run: moveGroup,
		Summary: "Sets the last entry that a group has got.", Since: "5.0.0",
		Complexity: "O(1)", DocGroup: "stream", Syntax: "key group < id | $ > [ENTRIESREAD entries-read]",
	},
	{
		Name: "help", Arity: 2, Flags: command.Loading | command.Stale, Cats: "stream", Run: groupHelp,
		Summary: "Lists the subcommands.", Since: "5.0.0", Complexity: "O(1)", DocGroup: "stream",
	},
}

var infoFamily = []command.Command{
	{
		Name: "consumers", Arity: 4, Flags: command.ReadOnly, Cats: "stream",
		Keys: subKey("RO access"), Run: infoConsumers, Tips: anyOutput,
		Summary: "Lists the consumers of a group.", Since: "5.0.0",
		Complexity: "O(N*log(M)) for N consumers with M pending entries", DocGroup: "stream", Syntax: "key group",
	},
	{
		Name: "groups", Arity: 3, Flags: command.ReadOnly, Cats: "stream",
		Keys: subKey("RO access"), Run: infoGroups,
		Summary: "Lists the consumer groups of a stream.", Since: "5.0.0",
		Complexity: "O(N) for N groups", DocGroup: "stream", Syntax: "key",
	},
	{
		Name: "stream", Arity: -3, Flags: command.ReadOnly, Cats: "stream",
		Keys: subKey("RO access"), Run: infoStream,
		Summary: "Describes a stream.", Since: "5.0.0",
		Complexity: "O(1), and O(N) for N returned entries with FULL", DocGroup: "stream", Syntax: "key [FULL [COUNT count]]",
	},
	{
		Name: "help", Arity: 2, Flags: command.Loading | command.Stale, Cats: "stream", Run: infoHelp,
		Summary: "Lists the subcommands.", Since: "5.0.0", Complexity: "O(1)", DocGroup: "stream",
	},
}
