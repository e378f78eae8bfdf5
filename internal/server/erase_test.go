package server

import (
	"fmt"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

const bareDuplicate = "*1\r\n$9\r\nduplicate\r\n"

// acceptOnDisk accepts a message with a label and a result for each key, and moves them to disk.
func (l *lab) acceptOnDisk(m *mem, keys ...string) {
	l.t.Helper()
	for _, key := range keys {
		token := claimed(l.t, m.do("DEDUP", key, "CLAIM", "1000", "FINGERPRINT", "f", "LABEL", "label of "+key))
		require.Equal(l.t, ":1\r\n", m.do("DEDUP", key, "ACCEPT", token, "RESULT", "result of "+key))
	}
	_, err := l.eng.Snapshots.Start(cause.Growth)
	require.NoError(l.t, err)
	eventually(l.t, "the checkpoint ends", func() bool { return !l.eng.Snapshots.Status().Running })
	require.EqualValues(l.t, len(keys), l.eng.ResultStatus().Records)
}

func TestEraseWorksWithFullDiskAndMemory(t *testing.T) {
	l := newLab(t, onDisk, smallSegments)
	m := l.session()
	l.acceptOnDisk(m, "a", "b", "c", "d")
	erase := func(keys ...string) {
		require.Equal(t, ":1\r\n", m.do("DEDUP", keys[0], "ERASE"))
		require.Equal(t, ":1\r\n", m.do("EVAL", fmt.Sprintf("return redis.call('DEDUP', %q, 'ERASE')", keys[1]), "0"))
	}
	l.srv.Retune(session.Tunables{MaxMemory: 1, Protection: command.ProtectRecords})
	require.Contains(t, m.do("SET", "k", "v"), "-OOM")
	erase("a", "b")
	l.srv.Retune(session.Tunables{})
	l.fs.Full(true)
	m.until(refusedForSpace, "SET", "k", strings.Repeat("v", 5000))
	erase("c", "d")
	l.fs.Full(false)

	back := l.reopened(onDisk, smallSegments).session()
	for _, key := range []string{"a", "b", "c", "d"} {
		require.Equal(t, bareDuplicate, back.do("DEDUP", key, "CLAIM", "1000", "FINGERPRINT", "f"))
		require.Contains(t, back.do("DEDUP", key, "CLAIM", "1000", "FINGERPRINT", "g"), "conflict")
		require.NotContains(t, back.do("GET", key), " of ")
	}
}

func TestEraseOfAnUnreadableRecordKeepsItsKeyUsed(t *testing.T) {
	l := newLab(t, onDisk)
	m := l.session()
	l.acceptOnDisk(m, "k")
	deadline := m.do("PEXPIRETIME", "k")
	l.fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: results.DirName, Sticky: true, Err: syscall.EIO})
	require.Contains(t, m.do("DEDUP", "k", "ERASE"), "-UNREADABLE", "the error may pass, and the fingerprint is worth keeping")
	l.fs.Clear()
	require.NoError(t, l.fs.Remove(path.Join("data", results.DirName, results.Name(1))))
	require.Equal(t, ":1\r\n", m.do("DEDUP", "k", "ERASE"))
	m = l.reopened(onDisk).session()
	require.Equal(t, bareDuplicate, m.do("DEDUP", "k", "CLAIM", "1000", "FINGERPRINT", "f"))
	require.Equal(t, deadline, m.do("PEXPIRETIME", "k"))
}
