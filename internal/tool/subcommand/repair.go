package subcommand

import (
	"fmt"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/tool"
)

func repairCommand() *command {
	return &command{
		name: "repair",
		args: "[flags] DIR",
		does: "Repair a damaged data directory, so that a server can start with what is left.",
		more: `Without --yes it changes nothing, and only says what would be lost. If you have a recent
backup, use restore instead: it may lose less. Stop the server first.

With --yes it cuts the log at the first damage, removes damaged snapshots, and writes a
new manifest. Everything that it removes is kept in DIR/repair-N. If records may be lost,
the store starts in quarantine, and no operation begins until hapax ops resume.

--new-cluster is for the last node of a cluster whose other nodes are permanently lost. It makes
DIR a standalone store. Start it with cluster-nodes, and the new nodes with empty
directories: then it founds a new cluster.`,
		setup: func(c *call) func() error {
			o := tool.RepairOptions{}
			c.flags.BoolVar(&o.Yes, "yes", false, "repair, and do not only report")
			c.flags.BoolVar(&o.Empty, "empty", false, "with --yes: repair even if nothing can be kept and the store will be empty")
			newCluster := c.flags.Bool("new-cluster", false, "go on with this node alone, if most nodes of its cluster are permanently lost")
			return func() error {
				if *newCluster {
					return c.newCluster(o.Yes)
				}
				return c.repair(o)
			}
		},
	}
}

func (c *call) repair(o tool.RepairOptions) error {
	target := c.target()
	target.FS = vfs.KeepingOwners()
	report, err := tool.Repair(target, o)
	return c.finishRepair(report, err)
}

func (c *call) newCluster(yes bool) error {
	target := c.target()
	target.FS = vfs.KeepingOwners()
	report, err := tool.NewCluster(target, yes, func(databases int) error {
		return engine.LeaveCluster(engine.Options{
			Rules: snapshotter.Rules{MaxMemoryBytes: c.p.MemoryLimit.DataBytes()},
			FS:    target.FS, Dir: c.path, Databases: databases, Clock: clock.New(clock.System(), nil),
		})
	})
	return c.finishRepair(report, err)
}

// finishRepair prints what was done, or would be done.
func (c *call) finishRepair(report *tool.RepairReport, err error) error {
	if report != nil {
		if err := report.WriteText(c.p.Stdout); err != nil {
			return err
		}
	}
	if err != nil {
		return wrongPath(err)
	}
	if report.Needed && !report.Done {
		fmt.Fprintf(c.p.Stdout, "nothing was changed; add --yes to repair\n")
		return errFailed
	}
	c.printNextSteps(report.Group, false)
	return nil
}
