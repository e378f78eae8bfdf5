package op

import (
	"encoding/binary"
	"errors"
)

// Records of a node's own log about the consensus with other nodes. The records of the store are
// inside the entries. Decode refuses these, because a standalone server cannot read them.
const (
	RaftEntry Code = 64 // an entry of the log that the nodes share
	RaftState Code = 65 // what this node has promised to the others: its term and its vote
)

// ErrRaft is returned by Decode for the log of a node of a cluster.
var ErrRaft = errors.New("op: this log belongs to a node of a cluster: start it with cluster-nodes")

// Raft is a decoded RaftEntry or RaftState. Data borrows from the record.
type Raft struct {
	Code  Code
	Group uint64 // 1; more groups come later
	Term  uint64

	Index uint64 // RaftEntry: its number, from 1
	Type  uint8  // RaftEntry: 0 for records of the store, others for changes of the members
	Data  []byte // RaftEntry

	Vote   uint64 // RaftState: the node that got this node's vote in Term, 0 for none
	Commit uint64 // RaftState: the last entry that was known to be committed
}

// AppendRaft encodes r and appends it to dst.
func AppendRaft(dst []byte, r *Raft) []byte {
	dst = binary.AppendUvarint(append(dst, byte(r.Code)), r.Group)
	dst = binary.AppendUvarint(dst, r.Term)
	if r.Code == RaftState {
		dst = binary.AppendUvarint(dst, r.Vote)
		return binary.AppendUvarint(dst, r.Commit)
	}
	dst = binary.AppendUvarint(dst, r.Index)
	return append(append(dst, r.Type), r.Data...)
}

// DecodeRaft decodes b. It returns an UnknownCodeError for every other code.
func DecodeRaft(b []byte, r *Raft) error {
	*r = Raft{}
	if len(b) == 0 {
		return errEmpty
	}
	r.Code = Code(b[0])
	f := reader{b: b[1:]}
	switch r.Code {
	case RaftEntry:
		r.Group, r.Term, r.Index = f.uvarint(), f.uvarint(), f.uvarint()
		if len(f.b) == 0 {
			f.fail(errShort)
			return f.err
		}
		r.Type, r.Data = f.b[0], f.b[1:]
		return f.err
	case RaftState:
		r.Group, r.Term, r.Vote, r.Commit = f.uvarint(), f.uvarint(), f.uvarint(), f.uvarint()
		if len(f.b) != 0 {
			f.fail(errLong)
		}
		return f.err
	}
	return &UnknownCodeError{r.Code}
}
