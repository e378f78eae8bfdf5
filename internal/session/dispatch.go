package session

import "github.com/hapaxkv/hapax/internal/command"

// verdict is what a stage of dispatch decides about a request.
type verdict uint8

const (
	proceed   verdict = iota // the next stage decides. dispatch itself never returns this
	handled                  // it ran, was queued or was rejected. A blocking command replies later
	postponed                // not run and nothing changed. The session has stopped: dispatch it again later
)

var (
	errNoAuth  error = command.Error("NOAUTH Authentication required.")
	errLoading error = command.Error("LOADING Redis is loading the dataset in memory")
)

// dispatch takes a request through four stages: may it run, must it wait, is there room, run it.
// parseAhead has already found its command, checked the number of arguments and extracted the keys (I11).
func (ex *Executor) dispatch(s *Session, r *request) verdict {
	if v := ex.mayRun(s, r); v != proceed {
		return v
	}
	if ex.mustWait(s, r) {
		return postponed
	}
	cmd := r.cmd
	queued := s.state.Multi != nil && !cmd.AtOnce
	if queued {
		// So this command gets the MOVED. If only EXEC does, the cache of rueidis returns an error.
		if len(r.keys) > 0 && ex.instance.Engine.Store.Freezes(r.keys[0].Slot) {
			ex.awaitSlots(s, cmd, false)
			return postponed
		}
		if err := mayQueue(s.state.Multi, r); err != nil {
			return ex.reject(s, cmd, err)
		}
	}
	// Under IDEM RUN only EXEC asks for room, because a repeat needs none.
	if (cmd.OwnAdmission || cmd.Flags&command.Write != 0 || cmd.ProbesWrites) && !(queued && s.state.Multi.Covered()) {
		if v := ex.findRoom(s, r); v != proceed {
			return v
		}
	}
	if ex.tun.QuorumReads && !queued {
		if v := ex.askQuorum(s, r); v != proceed {
			return v
		}
	}
	if !queued && ex.instance.Engine.Store.UsesDisk() && ex.awaitRecords(s, r) {
		return postponed
	}
	return ex.run(s, r, queued)
}

// mayRun rejects a request that is invalid, or that its user (access.go), this node (route.go) or
// the mode of its connection does not allow.
func (ex *Executor) mayRun(s *Session, r *request) verdict {
	cmd, err := r.cmd, r.err
	if err == nil && !s.trusted() {
		err = ex.forbidden(s, r)
	}
	if err == nil && ex.instance.Cluster != nil {
		if err = ex.route(s, r); !ex.role.Serving && ex.dismiss(s, cmd, err) {
			return handled
		}
	}
	switch {
	case err == errUndecided:
		ex.awaitRole(s, cmd)
		return postponed
	case err == errHandOver:
		ex.awaitSlots(s, cmd, true)
		return postponed
	case err != nil:
		if cmd == nil && isHTTP(r.args[0]) {
			ex.refuseHTTP(s)
			return handled
		}
	case ex.loading && s.needsStore(r):
		err = errLoading
	case !cmd.SubscribedMode && s.state.SubscribedMode():
		err = command.ErrSubscribedMode(cmd)
	case s.state.Monitor && s.flagsOf(r)&(command.ReadOnly|command.Write|command.MayReplicate) != 0:
		err = errMonitorKeys
	default:
		return proceed
	}
	return ex.reject(s, cmd, err)
}

// mustWait stops the session and returns true if r must wait: for the end of CLIENT PAUSE, after
// failed logins, or until the earlier replies of its connection are durable and sent.
func (ex *Executor) mustWait(s *Session, r *request) bool {
	switch {
	case ex.instance.pause.Load() != nil && ex.paused(s, r):
		return true
	case r.cmd.Flags&command.NoAuth != 0 && ex.loginWaits(s, r):
		return true
	case !eligible(r.cmd, ex.path, &s.state) && !ex.repliesSent(s):
		s.stop = stopBarrier
		return true
	}
	return false
}

// findRoom checks that memory and disk have room for a write, before anything is appended (admission.go).
// A command with OwnAdmission runs in any case. Its handler finds the answer in Ctx.Refused.
func (ex *Executor) findRoom(s *Session, r *request) verdict {
	switch err := ex.admit(s, r.cmd, r.args); {
	case err == errNotYet:
		s.stop = stopBarrier
		return postponed
	case err == errBarred:
		return ex.waitForScript(s, r.cmd)
	case r.cmd.OwnAdmission:
		ex.ctx.Refused = err
	case err != nil:
		return ex.reject(s, r.cmd, err)
	}
	return proceed
}

// run queues a request for EXEC, or runs it in a transaction of its own under the locks of its keys (I6).
// The reply stays in the output until the log is durable up to what the command saw (I5).
func (ex *Executor) run(s *Session, r *request, queued bool) verdict {
	reply := ex.beginReply(s)
	result := ran
	switch {
	case queued:
		ex.queue(s, r)
	case s.runsScript(r) && ex.path != ByCaller:
		result = ex.transactScript(s, r)
	default:
		if result = ex.transact(s, r); result == ran && ex.ctx.Block != nil {
			ex.startBlock(s, ex.ctx.Block)
		}
	}
	switch result {
	case barred:
		return ex.waitForScript(s, r.cmd)
	case unserved:
		ex.awaitSlots(s, r.cmd, false)
		return postponed
	}
	if r.cmd.Pushes {
		reply.mark = len(ex.out.Buf) // CLIENT REPLY does not concern messages
	}
	ex.finishReply(s, r.cmd, reply)
	return handled
}

// waitForScript postpones a request that needs the shards of a suspended script. After
// busy-reply-threshold it rejects the request instead.
func (ex *Executor) waitForScript(s *Session, cmd *command.Command) verdict {
	if ex.awaitScript(s, cmd) {
		return postponed
	}
	return ex.reject(s, cmd, ex.instance.Busy())
}

// reject answers a request that does not run with an error. cmd is nil for an unknown command.
func (ex *Executor) reject(s *Session, cmd *command.Command, err error) verdict {
	reply := ex.beginReply(s)
	ex.writeRejection(s, cmd, err)
	ex.finishReply(s, cmd, reply)
	return handled
}
