package all

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// audited returns a harness with an audit file, a live record of IDEM under i and of DEDUP under d,
// and some other keys.
func audited(t *testing.T) *commandtest.Harness {
	h := protected(t)
	h.Ctx.Protection, h.Ctx.Audited, h.Sess.Addr = command.ProtectNothing, true, "10.0.0.7:4711"
	for _, request := range []string{"SET s v", "SADD set a", "ZADD z 1 a", "RPUSH l 1", "ONCE o 60000", "GEOADD g 1 1 m"} {
		require.NotEqual(t, byte('-'), h.Do(strings.Fields(request)...)[0])
	}
	return h
}

// noted runs a request, and describes each record that has a note by its opcode and key.
func noted(t *testing.T, h *commandtest.Harness, request string) (all []string) {
	args := strings.Fields(request)
	records := h.Written(func() { require.NotEqual(t, byte('-'), h.Do(args...)[0], request) })
	for i, note := range records {
		if note.Code != op.Note {
			continue
		}
		require.Equal(t, op.Op{Code: op.Note, Action: op.OtherCommand, Command: strings.ToLower(args[0]),
			Key: []byte("default"), Value: []byte("10.0.0.7:4711")}, note.Op)
		next := records[i+1]
		require.Equal(t, note.Unit, next.Unit, "a crash could part them")
		key := next.Key
		if next.Code == op.Take {
			key = next.Value
		}
		all = append(all, fmt.Sprintf("%d %s", next.Code, key))
	}
	return all
}

// Each record of the log that changes a record of IDEM or DEDUP has a note, and no other one.
// While the audit file cannot be written, such commands are refused.
func TestChangesOfRecordsAreNoted(t *testing.T) {
	t.Parallel()
	const put, del, redate, splice = "1 ", "2 ", "3 ", "4 "
	full := command.Error("MISCONF The audit file is full")
	for request, want := range map[string][]string{
		"DEL s i o d": {del + "i", del + "d"}, "UNLINK d": {del + "d"}, "GETDEL i": {del + "i"}, "DELEX i IFNE x": {del + "i"},
		"SET i v": {put + "i"}, "SETEX d 1 v": {put + "d"}, "GETSET i v": {put + "i"}, "MSET s 1 d 2 i 3 d 4": {put + "d", put + "i"},
		"RENAME i s": {del + "i"}, "RENAME s d": {put + "d"}, "RENAME i d": {put + "d", del + "i"}, "MOVE i 1": {del + "i"},
		"COPY set i REPLACE": {put + "i"}, "SUNIONSTORE i set": {put + "i"}, "SINTERSTORE d none": {del + "d"},
		"ZRANGESTORE d z 0 -1": {put + "d"}, "SORT l STORE i": {put + "i"}, "BITOP NOT i s": {put + "i"},
		"GEORADIUS g 1 1 1 km STORE d": {put + "d"},
		"EXPIRE i 5":                   {redate + "i"}, "EXPIRE i -1": {del + "i"}, "PERSIST d": {redate + "d"}, "GETEX i EX 5": {redate + "i"},
		"APPEND i x": {splice + "i"}, "SETRANGE d 4 x": {splice + "d"}, "SETBIT i 40 1": {splice + "i"},
		"FLUSHDB": {"5 "}, "FLUSHALL": {"6 "}, "SWAPDB 0 1": {"7 "},
		"SETNX i v": nil, "DELEX i IFEQ x": nil, "EXPIRE d 5 NX": nil,
	} {
		h := audited(t)
		h.Ctx.Unaudited = full
		h.RequireSilent(func() { require.Equal(t, "-"+string(full), h.Do(strings.Fields(request)...), request) })
		h.Ctx.Unaudited = nil
		require.Equal(t, want, noted(t, h, request), request)

		h = audited(t)
		h.Ctx.Audited = false
		require.Empty(t, noted(t, h, request), "%s without an audit file", request)
	}
	h := audited(t)
	h.Ctx.Unaudited = full
	for _, request := range []string{"SET s w", "DEL o s", "COPY i copy", "GET i"} {
		require.Empty(t, noted(t, h, request), request)
	}
	h.Ctx.NowMilli += 3_000_000_000
	require.Empty(t, noted(t, h, "MSET i 1 d 2"), "they have expired")
}

// A large collection replaces a record by a Take, and RESTORE by a Put. An edit that leaves the
// record valid does not hide its removal.
func TestRareChangesOfRecordsAreNoted(t *testing.T) {
	t.Parallel()
	h := audited(t)
	h.Do("RPUSH", "l", strings.Repeat("x", 5<<20), "y")
	require.Equal(t, []string{"14 i"}, noted(t, h, "RENAME l i"))

	_, dumped, _ := strings.Cut(h.Do("DUMP", "s"), "\r\n")
	records := h.Written(func() { require.Equal(t, "+OK", h.Do("RESTORE", "d", "0", dumped, "REPLACE")) })
	require.Equal(t, "restore", records[0].Command)

	h.Do("IDEM", "edited", "BEGIN", "f", "o", "60000")
	require.Len(t, noted(t, h, "SETRANGE edited 11 g"), 1)
	require.Len(t, noted(t, h, "DEL edited"), 1)
}

// Admission counts one note. A command that writes more asks for their room before it changes anything.
func TestManyNotesNeedRoom(t *testing.T) {
	t.Parallel()
	h := audited(t)
	h.Host().NoDeletes = command.Error("MISCONF no room")
	h.RequireSilent(func() { require.Equal(t, "-MISCONF no room", h.Do("DEL", "i", "d")) })
	require.Equal(t, ":2", h.Do("DEL", "i", "s"))
}
