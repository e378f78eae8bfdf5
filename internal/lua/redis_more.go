package lua

// moreRedisFunctions are in redis too. Some have no effect here: a script's changes always reach the
// log and the other nodes, and there is no debugger.
var moreRedisFunctions = functions{
	"replicate_commands": func(*Machine, []Value) Value { return boolean(true) },
	"set_repl":           setRepl,
	"breakpoint":         func(*Machine, []Value) Value { return boolean(false) },
	"debug":              func(*Machine, []Value) Value { return none },
	"acl_check_cmd":      aclCheckCommand,
}

const replAll = 3

func setRepl(m *Machine, args []Value) Value {
	if len(args) != 1 {
		m.fail("ERR redis.set_repl() requires one argument.", true)
	}
	if args[0].isNumber() && toInt(args[0].number())&^replAll != 0 {
		m.fail("ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.", true)
	}
	return none
}

// aclCheckCommand tells whether the client may run a command.
func aclCheckCommand(m *Machine, args []Value) Value {
	list, wrong := m.commandArguments(args)
	if wrong != "" {
		m.fail(wrong, true)
	}
	allowed, known := m.host.Allows(list)
	clear(list)
	if !known {
		m.fail("ERR Invalid command passed to redis.acl_check_cmd()", true)
	}
	return boolean(allowed)
}
