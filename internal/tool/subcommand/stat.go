package subcommand

import (
	"time"

	"github.com/hapaxkv/hapax/internal/tool"
)

func statCommand() *command {
	return &command{
		name: "stat",
		args: "[flags] DIR | SNAPSHOT",
		does: "Print an overview: manifest, snapshots, segments, records by opcode, disk use, and what a start would load.",
		more: "It reads the snapshots and the log. check also reads the result files. It changes nothing,\nand can run while a server uses the directory.",
		setup: func(c *call) func() error {
			asJSON := c.flags.Bool("json", false, "print one JSON object")
			return func() error { return c.stat(*asJSON) }
		},
	}
}

func (c *call) stat(asJSON bool) error {
	report, err := tool.Stat(c.target(), time.Now().UnixMilli())
	if err != nil {
		return wrongPath(err)
	}
	err = c.printReport(report, asJSON)
	if err == nil && report.Error != "" {
		return errFailed
	}
	return err
}
