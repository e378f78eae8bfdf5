package subcommand

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

func checkCommand() *command {
	return &command{
		name: "check",
		args: "[flags] DIR | SNAPSHOT | BACKUP..., or --audit FILE alone",
		does: "Verify a data directory or a snapshot file, and the history of its IDEM and DEDUP records.",
		more: `It reads the manifest, its snapshots and the log completely, with the same checks as
a start, and names the first bad byte. It also verifies that, in the log since the
older snapshot,

- no IDEM record had two owners at once, changed a completed result or fingerprint,
  or moved its deadline
- no DEDUP key had two holders at once, had a fence that did not grow, or was
  claimed again after it was accepted.

It changes nothing, and can run while a server uses the directory. The end of the log
may then look unfinished.

With --json, missing_results lists each key whose record a rescue or SAVE could not read.
Such keys do not change the exit code.

Of a backup directory, it lists the generations and verifies all their files, and the tail. Given the
backup directories of all groups of a cluster, it also verifies that their newest generations have all slots.

With --audit it also verifies the audit file and the full files before it: that no line
was changed, removed or moved, and that the lines match the log.`,
		readsBackups: true,
		setup: func(c *call) func() error {
			c.several = true
			asJSON := c.flags.Bool("json", false, "print one JSON object")
			c.flags.Func("audit", "verify the audit `FILE` too", func(name string) error {
				c.audit, c.pathless = filepath.ToSlash(c.p.path(name)), true
				return nil
			})
			return func() error { return c.check(*asJSON) }
		},
	}
}

func (c *call) check(asJSON bool) error {
	report, err := c.checkReport()
	if err != nil {
		return wrongPath(err)
	}
	if err := c.printReport(report, asJSON); err != nil {
		return err
	}
	if !report.Good() {
		return errFailed
	}
	return nil
}

// checkReport is what check prints.
type checkReport interface {
	Good() bool
	WriteText(w io.Writer) error
}

func (c *call) checkReport() (checkReport, error) {
	if len(c.words) <= 1 && (c.path == "" || !isBackupDir(c.path)) {
		target := c.target()
		target.Audit = c.audit
		return tool.Check(target)
	}
	var dirs []*backup.Directory
	for _, word := range c.words {
		d := c.backupDir()
		d.Path = filepath.ToSlash(c.p.path(word))
		if !d.Exists() {
			return nil, usageError{fmt.Errorf("only one path is allowed unless all are backup directories, and %s is none", word)}
		}
		dirs = append(dirs, d)
	}
	if c.audit != "" {
		return nil, usageError{errors.New("--audit needs a data directory, and this is a backup directory")}
	}
	if len(dirs) > 1 {
		return backup.CheckSet(dirs)
	}
	return dirs[0].Check()
}
