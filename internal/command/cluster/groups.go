package cluster

import (
	"encoding/json"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// The subcommands that hapax cluster sends. Package groups does their work.

// withGroups returns a handler that fails unless this node could be in one of several groups.
func withGroups(run func(*command.Ctx) error) func(*command.Ctx) error {
	return withSlots(func(c *command.Ctx) error {
		if c.Groups == nil {
			return command.Error("ERR This server runs alone, and cannot be one of several groups. Start it with cluster-nodes")
		}
		return run(c)
	})
}

func groups(c *command.Ctx) error {
	text, _ := json.Marshal(c.Groups.Report()) // it has no type that can fail
	c.Out.Bulk(text)
	return nil
}

func moveSlots(c *command.Ctx) error {
	slots, err := rangeArgs(c)
	if err != nil {
		return err
	}
	to, err := groupArg(c.Args[4])
	if err != nil {
		return err
	}
	await(c, c.Groups.Move(slots, to, witness(c)), func(out *resp.Writer, last int) { out.Int(int64(last)) })
	return nil
}

func forgetGroup(c *command.Ctx) error {
	loseSlots := len(c.Args) == 4 && command.Is(c.Args[3], "loseslots")
	if len(c.Args) > 3 && !loseSlots {
		return command.ErrSyntax
	}
	id, err := groupArg(c.Args[2])
	if err != nil {
		return err
	}
	await(c, c.Groups.Forget(id, loseSlots), sayOK)
	return nil
}

func takeSlots(c *command.Ctx) error {
	slots, err := rangeArgs(c)
	if err != nil {
		return err
	}
	await(c, c.Groups.Take(slots, witness(c)), sayOK)
	return nil
}

func sayOK(out *resp.Writer, _ int) { out.Simple("OK") }

// rangeArgs reads the first two arguments of a subcommand.
func rangeArgs(c *command.Ctx) (slotmap.Range, error) {
	const errRange = command.Error("ERR Invalid or out of range slot")
	first, err := command.RangeArg(c.Args[2], 0, lastSlot, errRange)
	if err != nil {
		return slotmap.Range{}, err
	}
	last, err := command.RangeArg(c.Args[3], first, lastSlot, errRange)
	return slotmap.Range{First: int(first), Last: int(last)}, err
}

func groupArg(arg []byte) (id slotmap.ID, err error) {
	if id.UnmarshalText(arg) != nil {
		return 0, command.Error("ERR Unknown group " + command.Echo(arg, command.EchoBytes) + ". CLUSTER MYSHARDID tells the id of a node's group")
	}
	return id, nil
}

func witness(c *command.Ctx) shard.Witness {
	return shard.Witness{Command: "cluster", User: c.Sess.User.Name, Peer: c.Sess.Addr}
}

// await blocks until the order is over. CLIENT UNBLOCK does not end that, because the order would go on.
func await(c *command.Ctx, order command.Order, reply func(out *resp.Writer, result int)) {
	var over bool
	var result int
	var err error
	ready := func() bool {
		if !over {
			over, result, err = order()
		}
		return over
	}
	c.Block = &command.Block{Firm: true, Ready: ready, Done: func(out *resp.Writer, _ command.Wake) error {
		if !ready() {
			return command.Error("UNBLOCKED The request goes on. CLUSTER GROUPS shows how it ends")
		}
		if err == nil {
			reply(out, result)
		}
		return err
	}}
}
