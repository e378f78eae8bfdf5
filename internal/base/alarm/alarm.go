// Package alarm names the reasons for which a server refuses writes, and says which writes each one stops.
//
// Admission, /readyz, INFO, the hand-over in a cluster and the console all read this table, so they agree. The package
// measures nothing: session.Instance.Alarms says which alarms are raised.
package alarm

import (
	"slices"
	"strings"
)

// Set is a set of alarms. Each constant is a set of one.
type Set uint8

const (
	SaveFailed Set = 1 << iota
	NoReplicas
	ReserveUsedUp
	DiskFull
	OtherDisksFull
	MemoryFull
	AuditBehind
	DirectoryGone
)

// DirectoryGoneAdvice ends the messages about DirectoryGone.
const DirectoryGoneAdvice = "Do not stop the server, because it may have the only copy of the data. " +
	"See docs/operating/rescue.md"

// Write is a kind of write.
type Write uint8

const (
	Grow   Write = iota // begins an operation, or may add data in another way
	Renew               // extends a lease
	Delete              // removes data, or changes a deadline
	Finish              // stores the result of an operation that has run, abandons it, or erases its result
)

// stoppedBy says which alarms stop a write. AuditBehind stops only writes that need a line in the audit file.
//
// Few alarms stop Finish, because a lost result makes the operation run again, or leaves it stuck. New operations are
// refused meanwhile, so only the open ones can need space. Renewals could go on for ever, so they get none of the reserve.
var stoppedBy = [...]Set{
	Grow:   SaveFailed | NoReplicas | ReserveUsedUp | DiskFull | OtherDisksFull | MemoryFull | AuditBehind | DirectoryGone,
	Renew:  SaveFailed | NoReplicas | ReserveUsedUp | DiskFull | OtherDisksFull | AuditBehind | DirectoryGone,
	Delete: SaveFailed | NoReplicas | ReserveUsedUp | AuditBehind | DirectoryGone,
	Finish: NoReplicas | ReserveUsedUp | AuditBehind,
}

// Stops tells whether an alarm of s stops writes of kind w.
func (s Set) Stops(w Write) bool { return s&stoppedBy[w] != 0 }

// Has tells whether s has any of these alarms.
func (s Set) Has(alarms Set) bool { return s&alarms != 0 }

// Info describes one alarm.
type Info struct {
	Alarm  Set
	Name   string // in INFO and the metrics
	Reason string
}

// All lists the alarms.
var All = []Info{
	{SaveFailed, "save_failed", "the last snapshot failed, and stop-writes-on-bgsave-error is yes"},
	{NoReplicas, "no_replicas", "fewer other nodes answer than min-replicas-to-write asks for"},
	{ReserveUsedUp, "reserve_used_up", "the reserve of the log is used up"},
	{DiskFull, "disk_full", "the disk has no space left for the log"},
	{OtherDisksFull, "other_disks_full", "the disks of other nodes have no space left"},
	{MemoryFull, "memory_full", "maxmemory is reached, and no key can be evicted"},
	{AuditBehind, "audit_behind", "the audit file does not keep up"},
	{DirectoryGone, "directory_gone", "the data directory was removed or replaced"},
}

// String returns the names of the alarms, with commas between them.
func (s Set) String() string { return s.join(",", func(a Info) string { return a.Name }) }

// Reasons returns a text for people.
func (s Set) Reasons() string { return s.join("; ", func(a Info) string { return a.Reason }) }

func (s Set) join(separator string, text func(Info) string) string {
	var texts []string
	for _, a := range All {
		if s.Has(a.Alarm) {
			texts = append(texts, text(a))
		}
	}
	return strings.Join(texts, separator)
}

// Parse is the reverse of String. It ignores the names of a later release.
func Parse(text string) (s Set) {
	names := strings.Split(text, ",")
	for _, a := range All {
		if slices.Contains(names, a.Name) {
			s |= a.Alarm
		}
	}
	return s
}
