package wal

import (
	"errors"
	"fmt"
	"path"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

var errRecordTooLarge = errors.New("log failed: a record is larger than 4 GiB")

// Damage is the reason why a log refuses to open (I9).
type Damage uint8

const (
	DamageMissing  Damage = iota + 1 // a segment is missing, or its records are
	DamageForeign                    // a file belongs to another log, or has the wrong name
	DamageVersion                    // written by a newer Hapax
	DamageHeader                     // a segment's header is unreadable
	DamageFrame                      // a frame was written completely, but is unreadable
	DamageChain                      // a valid frame, but not the one that follows here
	DamageRecord                     // a valid frame with invalid records
	DamageSize                       // a file is shorter than it was
	DamagePrepared                   // a segment that was not in use yet is not empty
)

var damageAdvice = map[Damage]string{
	DamageMissing:  "put the missing file back",
	DamageForeign:  "move the file away if it does not belong there, or put the right one back",
	DamageVersion:  "start the newer Hapax that wrote it",
	DamageHeader:   "replace the file with a good copy",
	DamageFrame:    "replace the file with a good copy",
	DamageChain:    "put back files that all belong to the same log",
	DamageRecord:   "please report it: this is an error in the program that wrote the log",
	DamageSize:     "replace the file with a complete copy",
	DamagePrepared: "move the file out of the directory: it contains no record",
}

// DamageError says where the damage is and what to do. Nothing was changed on disk.
type DamageError struct {
	Kind    Damage
	Dir     string
	Segment string      // file name in Dir
	Offset  int64       // -1 for the whole file
	After   journal.LSN // the last good record before the damage; 0 if none was read
	Reason  string
}

// Advice returns what the user can do.
func (e *DamageError) Advice() string { return damageAdvice[e.Kind] }

// Where returns the place of the damage, relative to Dir, as exactly as it is known.
func (e *DamageError) Where() string {
	where := e.Segment
	if e.Offset >= 0 {
		where += fmt.Sprintf(", offset %d", e.Offset)
	}
	if e.After > 0 {
		where += fmt.Sprintf(", after record %d", e.After)
	}
	return where
}

// Error implements error.
func (e *DamageError) Error() string {
	what, tools := "damaged", "; else "+progname.Server()+" restore a backup, or see what "+progname.Server()+" repair can keep"
	switch e.Kind {
	case DamageVersion:
		what, tools = "not known", ""
	case DamagePrepared:
		tools = "" // nothing is lost
	}
	return fmt.Sprintf("log %s: %s: %s. Nothing was changed. To go on, %s%s",
		what, path.Join(e.Dir, e.Where()), e.Reason, e.Advice(), tools)
}
