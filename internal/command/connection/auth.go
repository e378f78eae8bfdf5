package connection

import (
	"slices"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/command"
)

// AUTH and HELLO. If the default user needs no password, every connection is authenticated from the
// start.

var (
	errWrongPass = command.Error("WRONGPASS invalid username-password pair or user is disabled.")
	errNoPass    = command.Error("ERR AUTH <password> called without any password configured for the default user. " +
		"Are you sure your configuration is correct?")
	errNoProto     = command.Error("NOPROTO unsupported protocol version")
	errHelloNoAuth = command.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the " +
		"HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP " +
		"protocol version at the same time")
	errClientName = command.Error("ERR Client names cannot contain spaces, newlines or special characters.")
	errLongName   = command.Error("ERR Client names and library names cannot be longer than 1024 bytes.")
)

// maxNameBytes limits the names that a client gives its connection. The server stores them,
// and every CLIENT LIST repeats them (I12).
const maxNameBytes = 1024

func auth(c *command.Ctx) error {
	defer command.Redact(c.Args[1:])
	user, password := acl.DefaultUser, c.Args[1]
	switch len(c.Args) {
	case 2:
		if c.Users.Default.Rights().NoPass {
			return errNoPass
		}
	case 3:
		user, password = string(c.Args[1]), c.Args[2]
	default:
		return command.ErrSyntax
	}
	if !c.Access.Login(user, string(password)) {
		return errWrongPass
	}
	return c.Say("OK")
}

func userOfAuth(args [][]byte) (user string, ok bool) {
	if len(args) == 3 {
		return string(args[1]), true
	}
	return acl.DefaultUser, true
}

func userOfHello(args [][]byte) (user string, ok bool) {
	h, err := parseHello(slices.Clone(args)) // it removes the password
	if err != nil || h.user == nil {
		return "", false
	}
	return *h.user, true
}

// helloArgs are the parsed arguments of HELLO. An absent option is nil.
type helloArgs struct {
	proto                int
	user, password, name *string
}

// hello checks every option before it changes the session, so it does everything or
// nothing.
func hello(c *command.Ctx) error {
	h, err := parseHello(c.Args)
	if err != nil {
		command.Redact(c.Args[2:]) // a password may come after the option that is wrong
		return err
	}
	if h.user != nil && !c.Access.Login(*h.user, *h.password) {
		return errWrongPass
	}
	if !c.Sess.Authenticated {
		return errHelloNoAuth
	}
	if h.name != nil {
		c.Sess.Name = *h.name
	}
	if h.proto != 0 {
		c.SetProto(h.proto)
	}
	greet(c)
	return nil
}

func parseHello(args [][]byte) (h helloArgs, err error) {
	if len(args) < 2 {
		return h, nil
	}
	version, ok := command.ParseInt(args[1])
	if !ok {
		return h, command.Error("ERR Protocol version is not an integer or out of range")
	}
	if version < 2 || version > 3 {
		return h, errNoProto
	}
	h.proto = int(version)
	for i := 2; i < len(args); i++ {
		more := len(args) - 1 - i
		switch {
		case more >= 2 && command.Is(args[i], "auth"):
			h.user, h.password = new(string(args[i+1])), new(string(args[i+2]))
			command.Redact(args[i+1 : i+3])
			i += 2
		case more >= 1 && command.Is(args[i], "setname"):
			if err := checkName(args[i+1]); err != nil {
				return h, err
			}
			h.name = new(string(args[i+1]))
			i++
		default:
			return h, command.Error("ERR Syntax error in HELLO option '" + command.Echo(args[i], len(args[i])) + "'")
		}
	}
	return h, nil
}

// greet writes the reply of HELLO. The field "server" is redis, because clients check it.
func greet(c *command.Ctx) {
	mode, role := "standalone", "master"
	if c.InCluster() {
		v := c.View()
		if v.Slots {
			mode = "cluster"
		}
		if !v.Leads() {
			role = "replica"
		}
	}
	o := c.Out
	o.Map(7)
	o.BulkString("server")
	o.BulkString("redis")
	o.BulkString("version")
	o.BulkString(c.RedisVersion.String())
	o.BulkString("proto")
	o.Int(int64(max(c.Sess.Proto, 2))) // 0 means RESP2
	o.BulkString("id")
	o.Int(c.Sess.ID)
	c.Bulks("mode", mode, "role", role, "modules")
	o.Array(0)
}

func checkName(name []byte) error {
	switch {
	case len(name) > maxNameBytes:
		return errLongName
	case !printable(name):
		return errClientName
	}
	return nil
}

// printable reports whether b may appear in a line of CLIENT LIST: only ASCII, without
// spaces and control characters.
func printable(b []byte) bool {
	for _, c := range b {
		if c < '!' || c > '~' {
			return false
		}
	}
	return true
}
