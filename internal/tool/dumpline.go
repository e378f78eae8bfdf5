package tool

import (
	"fmt"
	"strconv"

	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// AppendLine appends an item as one line of text. It shows at most valueBytes of a value,
// or all of it if valueBytes is negative. Bytes that are not printable UTF-8 are written as
// in Go: \x00.
func AppendLine(dst []byte, it *Item, valueBytes int) []byte {
	o := it.Op
	if it.LSN > 0 {
		dst = fmt.Appendf(dst, "%d %s ", it.LSN, milliTime(it.TMilli))
	} else {
		dst = append(dst, "snapshot "...)
	}
	dst = append(dst, CodeName(o.Code)...)
	switch o.Code {
	case op.Tick, op.Mark, op.FlushAll:
		return append(dst, '\n')
	case op.RaftEntry, op.RaftState:
		return appendRaft(dst, it.Raft)
	case op.Note:
		action, outcome := o.Noted()
		return fmt.Appendf(dst, " action=%s outcome=%s user=%q peer=%q\n", action, outcome, o.Key, o.Value)
	case op.Library:
		return appendLibrary(dst, o, valueBytes)
	case op.Slots:
		return appendSlots(dst, o, valueBytes)
	case op.FlushDB:
		return fmt.Appendf(dst, " db=%d\n", o.DB)
	case op.SwapDB:
		return fmt.Appendf(dst, " db=%d with=%d\n", o.DB, o.DB2)
	}
	dst = fmt.Appendf(dst, " db=%d key=", o.DB)
	dst = strconv.AppendQuote(dst, string(o.Key))
	switch o.Code {
	case op.Put, op.IdempotencyPut, op.DedupPut:
		dst = appendPutLine(dst, o, valueBytes)
	case op.Cut:
		dst = fmt.Appendf(dst, " rank=%d count=%d", o.Offset, o.Count)
	case op.Place:
		dst = appendElements(fmt.Appendf(dst, " rank=%d replaces=%v", o.Offset, o.Raw), o, valueBytes)
	case op.Add, op.Remove:
		if o.Raw {
			dst = append(dst, " at=head"...)
		}
		dst = appendElements(dst, o, valueBytes)
	case op.FieldDeadline:
		dst = appendElements(appendDeadline(dst, o.DeadlineMilli), o, valueBytes)
	case op.Take:
		dst = fmt.Appendf(dst, " copied=%v to-db=%d to=%q", o.Raw, o.DB2, o.Value)
	case op.Splice:
		dst = fmt.Appendf(dst, " offset=%d", o.Offset)
		dst = appendValue(dst, "value", o.Value, valueBytes)
	case op.SetDeadline:
		dst = appendDeadline(dst, o.DeadlineMilli)
	}
	return append(dst, '\n')
}

func appendLibrary(dst []byte, o *op.Op, valueBytes int) []byte {
	switch {
	case len(o.Key) == 0:
		return append(dst, " all removed\n"...)
	case len(o.Value) == 0:
		return fmt.Appendf(dst, " name=%q removed\n", o.Key)
	}
	dst = fmt.Appendf(dst, " name=%q functions=%d", o.Key, o.Count)
	return append(appendValue(dst, "code", o.Value, valueBytes), '\n')
}

func appendSlots(dst []byte, o *op.Op, valueBytes int) []byte {
	if dst = appendIfAny(dst, "change", o.Key); o.Fence != 0 {
		dst = fmt.Appendf(dst, " fence=%d", o.Fence)
	}
	if s, err := slotmap.Decode(o.Value); err == nil {
		dst = fmt.Appendf(dst, " group=%v holds=%s", s.Self, slotsText(s.Runs.Held()))
	}
	return append(appendValue(dst, "map", o.Value, valueBytes), '\n')
}

// appendRaft shows an entry or a promise of a node of a cluster.
func appendRaft(dst []byte, r *op.Raft) []byte {
	if r.Code == op.RaftState {
		return fmt.Appendf(dst, " term=%d vote=%016x committed=%d\n", r.Term, r.Vote, r.Commit)
	}
	dst = fmt.Appendf(dst, " term=%d entry=%d", r.Term, r.Index)
	switch e, err := wal.DecodeEntry(r.Data); {
	case r.Type != 0:
		dst = append(dst, " members-change"...)
	case err == nil:
		dst = fmt.Appendf(dst, " first-lsn=%d records=%d", e.First, e.Records)
	}
	return fmt.Appendf(dst, " bytes=%d\n", len(r.Data))
}

func appendPutLine(dst []byte, o *op.Op, valueBytes int) []byte {
	dst = appendDeadline(dst, o.DeadlineMilli)
	if o.Type != 0 {
		return appendElements(dst, o, valueBytes)
	}
	if r, err := claim.Decode(o.Value); err == nil {
		return appendDedup(dst, &r, valueBytes)
	}
	r, err := idem.Decode(o.Value)
	if err != nil {
		return appendValue(dst, "value", o.Value, valueBytes)
	}
	dst = fmt.Appendf(dst, " idem=%s fingerprint=", stateName(r.State))
	dst = strconv.AppendQuote(dst, string(r.Fingerprint))
	dst = append(dst, " owner="...)
	dst = strconv.AppendQuote(dst, string(r.Owner))
	if r.State == idem.Completed {
		dst = appendValue(dst, "result", r.Result, valueBytes)
	}
	return dst
}

// appendDedup shows a record of DEDUP. Its time is the end of the lease, or the time at
// which the claim ended.
func appendDedup(dst []byte, r *claim.Record, valueBytes int) []byte {
	moment := "at"
	if r.State == claim.Claimed {
		moment = "lease-end"
	}
	dst = fmt.Appendf(dst, " dedup=%s token=%x fence=%d %s=%s (%d) retain-ms=%d",
		dedupStates[r.State], r.Token, r.Fence, moment, milliTime(r.MomentMilli), r.MomentMilli, r.RetainMilli)
	if r.Hold {
		dst = append(dst, " hold"...)
	}
	dst = appendIfAny(dst, "fingerprint", r.Fingerprint)
	dst = appendIfAny(dst, "attempt", r.Attempt)
	dst = appendIfAny(dst, "label", r.Label)
	if r.HasResult {
		dst = appendValue(dst, "result", r.Result, valueBytes)
	}
	return dst
}

var dedupStates = []string{claim.Claimed: "claimed", claim.Accepted: "accepted", claim.Released: "released"}

func appendIfAny(dst []byte, name string, text []byte) []byte {
	if len(text) == 0 {
		return dst
	}
	return fmt.Appendf(dst, " %s=%q", name, text)
}

func appendValue(dst []byte, name string, value []byte, valueBytes int) []byte {
	dst = appendCut(fmt.Appendf(dst, " %s=", name), value, valueBytes)
	return fmt.Appendf(dst, " bytes=%d", len(value))
}

func appendCut(dst, value []byte, valueBytes int) []byte {
	shown := cut(value, valueBytes)
	dst = strconv.AppendQuote(dst, string(shown))
	if len(shown) < len(value) {
		dst = append(dst, "..."...)
	}
	return dst
}

// appendElements shows a collection, or what is added to it or removed: {"member"}, or
// {"field":"value"}. The deadline of a field follows its value.
func appendElements(dst []byte, o *op.Op, valueBytes int) []byte {
	dst = fmt.Appendf(dst, " type=%s elements={", typeName(o.Type))
	shown, count := elementsOf(o, valueBytes)
	for i := range shown {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendCut(dst, shown[i].Name, valueBytes)
		if shown[i].Value != nil {
			dst = appendCut(append(dst, ':'), shown[i].Value, valueBytes)
		}
		if milli := shown[i].DeadlineMilli; milli != 0 {
			dst = fmt.Appendf(dst, " until %s", milliTime(milli))
		}
	}
	if len(shown) < count {
		dst = append(dst, ",..."...)
	}
	return fmt.Appendf(dst, "} count=%d bytes=%d", count, len(o.Value))
}

func appendDeadline(dst []byte, milli int64) []byte {
	if milli == 0 {
		return append(dst, " deadline=none"...)
	}
	return fmt.Appendf(dst, " deadline=%s (%d)", milliTime(milli), milli)
}

func stateName(s idem.State) string {
	if s == idem.Completed {
		return "completed"
	}
	return "pending"
}

// cut returns the first n bytes of b, or all of b if n is negative.
func cut(b []byte, n int) []byte {
	if n < 0 || n >= len(b) {
		return b
	}
	return b[:n]
}
