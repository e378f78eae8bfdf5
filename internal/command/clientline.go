package command

import "strconv"

// Append appends one line of CLIENT LIST with all fields of Redis 7.2, in the same
// order. Tools find the fields by name. The field watch of Redis 7.4 is left out, because
// go-redis 9.5.1 refuses a line that has it.
func (ci *ClientInfo) Append(dst []byte) []byte {
	num := func(name string, n int64) {
		dst = append(append(dst, name...), '=')
		dst = append(strconv.AppendInt(dst, n, 10), ' ')
	}
	text := func(name, s string) {
		dst = append(append(dst, name...), '=')
		dst = append(append(dst, s...), ' ')
	}
	num("id", ci.ID)
	text("addr", ci.Addr)
	text("laddr", ci.LAddr)
	num("fd", int64(ci.FD))
	text("name", ci.Name)
	num("age", ci.AgeSec)
	num("idle", ci.IdleSec)
	text("flags", ci.Flags)
	num("db", int64(ci.DB))
	num("sub", int64(ci.Sub))
	num("psub", int64(ci.PSub))
	num("ssub", int64(ci.SSub))
	num("multi", int64(ci.Multi))
	num("qbuf", int64(ci.QBuf))
	num("qbuf-free", int64(ci.QBufFree))
	num("argv-mem", int64(ci.ArgvMem))
	num("multi-mem", int64(ci.MultiMem))
	num("rbs", int64(ci.OMem))
	num("rbp", int64(ci.OMem))
	num("obl", int64(ci.OBL))
	num("oll", int64(ci.OLL))
	num("omem", int64(ci.OMem))
	num("tot-mem", int64(ci.TotMem))
	text("events", ci.events())
	text("cmd", ci.Cmd)
	text("user", ci.User)
	num("redir", ci.Tracking.RedirectID())
	num("resp", int64(ci.Resp))
	text("lib-name", ci.LibName)
	text("lib-ver", ci.LibVer)
	dst[len(dst)-1] = '\n'
	return dst
}

// events returns "rw" while output waits for the socket.
func (ci *ClientInfo) events() string {
	if ci.OBL > 0 || ci.OLL > 0 {
		return "rw"
	}
	return "r"
}
