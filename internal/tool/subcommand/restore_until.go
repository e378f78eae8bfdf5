package subcommand

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/timetext"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

// This file tells the user what a restore means for operations: which ones --until has left out, and whether the
// restored store still has a mistake.

// moment returns the parser of a flag whose value is a time with its zone, or how long ago it was.
func moment(toMilli *int64) func(string) error {
	return func(text string) error {
		at, err := timetext.ParseTimeOrAge(text, time.Now())
		if err != nil || at.UnixMilli() < 1 {
			return errors.New("it must be a time with its zone, such as 2027-01-15T08:00:10.250Z or '2027-01-15 09:00 +01:00', or an age, such as 2h")
		}
		*toMilli = at.UnixMilli()
		return nil
	}
}

// usualLagMilli is how far the tail of a busy store can be behind it while the backup process works.
const usualLagMilli = 5000

// printEarlyEnd is for a restore that has found no record from the time of --until on.
func printEarlyEnd(w io.Writer, r *backup.Restored, untilMilli int64) {
	end, until := timetext.FormatMilli(r.Tail.TimeMilli), timetext.FormatMilli(untilMilli)
	switch {
	case r.LeftOut != nil && r.LeftOut.UnlistedMilli != 0, r.Kept != nil && r.Kept.UpToMilli > r.Tail.TimeMilli:
		fmt.Fprintf(w, "WARNING: this store ends at %s, and not at %s, because the tail has a hole there. Operations between these times can run again. "+
			"%s check lists the times that the tail covers\n", end, until, progname.Server())
	case untilMilli-r.Tail.TimeMilli > usualLagMilli:
		fmt.Fprintf(w, "WARNING: this store ends at %s, and not at %s, because the backups end there. Unless the store was idle, operations between these times can run again. "+
			"If you have the old data directory, see docs/operating/restore.md#if-the-backup-is-behind\n", end, until)
	default:
		fmt.Fprintf(w, "note: generation %d and its tail end before the time of --until\n", r.Number)
	}
}

// printRepairTimes names the two times that the runbooks need. They differ after --keep-operations, which keeps no webhook.
// The summary follows them, because scripts may read it as the last line.
func (c *call) printRepairTimes(operationsMilli, webhooksMilli int64) {
	fmt.Fprintf(c.p.Stdout, "check your ledger since: %s\nresend webhooks since:   %s\n", backup.TimeText(operationsMilli), backup.TimeText(webhooksMilli))
}

// printLostEvents ends with the advice, if there are any events.
func (c *call) printLostEvents(events tool.List, undelivered int, advice string) {
	c.printList("webhooks that an inbox accepted later, and that are lost", events)
	if events.Count > 0 {
		fmt.Fprintf(c.p.Stdout, "undelivered, and listed first: %d\n%s\n", undelivered, advice)
	}
}

// printOmitted says what --until has left out.
func (c *call) printOmitted(r *backup.Restored) {
	left, w := r.LeftOut, c.p.Stdout
	c.printList("operations that began or changed later, and can run again", left.Operations)
	c.printLostEvents(left.Events, left.Undelivered, "ask their senders to send the undelivered ones again. A delivered one would run again")
	c.printHowToSeeAll(r, left.Operations, left.Events)
	if left.Operations.Count+left.Events.Count > 0 {
		fmt.Fprintln(w, "to keep the later operations, so that they do not run again, restore into an empty directory with --keep-operations too")
	}
	if left.UnlistedMilli != 0 {
		fmt.Fprintf(w, "note: later backups, up to %s, may have further operations. They can run again too, and are not listed\n", backup.TimeText(left.UnlistedMilli))
	}
	if r.Tail.Cut || left.UnlistedMilli != 0 {
		fmt.Fprintf(w, "note: any data that was erased after %s is back. Erase it again\n", backup.TimeText(r.Tail.TimeMilli))
	}
}

// printKept says what --keep-operations has kept, and what can still run again.
func (c *call) printKept(r *backup.Restored) {
	kept, w := r.Kept, c.p.Stdout
	fmt.Fprintf(w, "kept the later operations: %d completed, and %d in progress or unknown\n", kept.Completed, kept.Open)
	c.printList("WARNING: operations that were completed a second time, and keep their first result", kept.Repeated)
	c.printList("WARNING: operations that may have run twice", kept.MaybeRepeated)
	if kept.MaybeRepeated.Count > 0 {
		fmt.Fprintln(w, "look for a second effect of each in your ledger or at your provider. The store keeps only one attempt, so hapax ops cannot show you this")
	}
	c.printList("WARNING: operations that were not kept, and can run again", kept.Refused)
	for _, hole := range kept.Holes {
		fmt.Fprintf(w, "WARNING: the tail has a hole from %s to %s. Operations between these times can run again, and are not listed\n",
			timetext.FormatMilli(hole.FromMilli), timetext.FormatMilli(hole.ToMilli))
	}
	if kept.Runs > 0 {
		fmt.Fprintf(w, "note: later calls of IDEM RUN: %d. The restore has undone their commands, so a retry runs them again\n", kept.Runs)
	}
	c.printLostEvents(kept.Events, kept.Undelivered, "ask their senders to send them again. A delivered one does not run again")
	c.printHowToSeeAll(r, kept.Repeated, kept.MaybeRepeated, kept.Refused, kept.Events)
	if r.Tail.Cut || len(kept.Holes) > 0 {
		fmt.Fprintf(w, "note: data that was erased after %s may be back. Erase it again\n", backup.TimeText(r.Tail.TimeMilli))
	}
}

// printHowToSeeAll says how to get the rest if one of the lists was cut.
func (c *call) printHowToSeeAll(r *backup.Restored, lists ...tool.List) {
	if slices.ContainsFunc(lists, func(l tool.List) bool { return l.Count > len(l.Lines) }) {
		fmt.Fprintln(c.p.Stdout, "note: a list above is cut. To get each list whole, add --full-lists and restore into another empty directory. The next command prints only raw records")
		fmt.Fprintf(c.p.Stdout, "to see all: %s dump %s --lsn %d- --op idempotency-put,dedup-put\n", progname.Server(), c.path, r.Tail.LastLSN+1)
	}
}

func (c *call) printList(title string, l tool.List) {
	if l.Count == 0 {
		return
	}
	fmt.Fprintf(c.p.Stdout, "%s: %d\n", title, l.Count)
	for _, line := range l.Lines {
		fmt.Fprintf(c.p.Stdout, "  %s\n", line)
	}
}

// warnOfFlushes names the flushes of records that the restore has repeated in the new store.
func (c *call) warnOfFlushes(store *tool.Target, flushes []tool.Flush, o backup.RestoreOptions) (err error) {
	log := o.Dir + " --from log"
	if o.Keep != nil { // the new store has no log then
		log = c.path
	}
	for i, f := range flushes {
		switch {
		case i == 0 || i == len(flushes)-1:
			err = errors.Join(err, c.warnOfFlush(store, f, o))
		case i == 1:
			fmt.Fprintf(c.p.Stdout, "note: further flushes of records before the last one: %d. To see their times: %s dump %s --op flush-all,flush-db\n",
				len(flushes)-2, progname.Server(), log)
		}
	}
	return err
}

func (c *call) warnOfFlush(store *tool.Target, f tool.Flush, o backup.RestoreOptions) error {
	what, at := "FLUSHALL", timetext.FormatMilli(f.TMilli)
	if f.DB >= 0 {
		what = fmt.Sprint("FLUSHDB of database ", f.DB)
	}
	fmt.Fprintf(c.p.Stdout, "WARNING: this restore has repeated the %s at %s, which removed records. Their operations can run again\n", what, at)
	if !c.backupDir().HasGenerationBefore(f.TMilli) {
		fmt.Fprintf(c.p.Stdout, "  %s has no generation from before the flush. To undo the flush, you need an older copy of the backups\n", c.path)
		return nil
	}
	flags := "--until " + at
	if o.Generation != 0 {
		flags += " and without --generation"
	}
	fmt.Fprintf(c.p.Stdout, "  to undo the flush, restore into an empty directory with %s\n", flags)
	if o.Keep != nil {
		return nil
	}
	later, err := tool.OmittedFrom(store, f.TMilli)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.p.Stdout, "  later operations that this would drop: %d, and accepted webhooks: %d. To keep the operations, add --keep-operations\n",
		later.Operations.Count, later.Events.Count)
	return nil
}
