package storelog

import (
	"errors"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// In a cluster, each node writes its own audit file from the entries that it has. Entries can be read
// only from a snapshot on. So a node keeps its older snapshot, and the entries after it, until the audit
// file has the lines for all records in the newer one (I13). A node that gets a snapshot instead of entries
// cannot write their lines, but the node that made the snapshot does.

// Auditor reads the synced part of the log, at the same time as transactions run.
type Auditor interface {
	// Begin is called when the log is open, before the first transaction. An error stops
	// the start.
	Begin(log journal.Source) error
	// KeepFrom returns the oldest record that the auditor still needs. It must not block.
	KeepFrom() journal.LSN
	// Refusal returns why transitions are refused at the moment, or nil.
	Refusal() error
	// Close is called after the last transaction, while the log is still open.
	Close()
}

// ErrAuditBehind is why a node does not begin anew from a snapshot.
var ErrAuditBehind = errors.New("the audit file lacks lines for records that would be removed. Make it writable")

// KeepFrom returns lsn, or an earlier record that the audit file still needs (I13).
func (j *Journal) KeepFrom(lsn journal.LSN) journal.LSN {
	if j.o.Audit == nil {
		return lsn
	}
	return min(lsn, j.o.Audit.KeepFrom())
}

// AuditLacks tells whether the audit file still needs records up to lsn.
func (j *Journal) AuditLacks(lsn journal.LSN) bool { return j.KeepFrom(lsn+1) <= lsn }

// AuditRefuses tells whether transitions are refused because of the audit file.
func (j *Journal) AuditRefuses() bool { return j.o.Audit != nil && j.o.Audit.Refusal() != nil }

func (j *Journal) beginAudit(log journal.Source) error {
	if j.o.Audit == nil {
		return nil
	}
	return j.o.Audit.Begin(log)
}
