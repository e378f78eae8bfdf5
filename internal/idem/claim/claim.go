// Package claim is the packed DEDUP record, with CLAIM, ACCEPT, ABANDON, RENEW and ERASE as pure
// functions over it.
//
// A decision depends only on the stored bytes, the stored deadline, T, the greatest fence
// that was given out, the grace period, and the arguments. The package assumes that its caller
// passes an expired record as absent, and draws a new random token for every claim. It reads
// no clock and no random numbers, does no I/O, keeps no state and allocates nothing.
package claim

import "errors"

// Bounds of the arguments.
const (
	TokenBytes       = 16  // of a stored token. Clients see twice as many hexadecimal digits
	MaxTokenArgBytes = 128 // of a token that a client sends, at least 1

	MaxFingerprintBytes = 128 // at least 1
	MinAttemptBytes     = 16
	MaxAttemptBytes     = 128
	MaxLabelBytes       = 512
	MaxResultBytes      = 4 << 20

	MinLeaseMilli = 1
	MaxLeaseMilli = 7 * 24 * 3600e3 // 604,800,000

	MinRetainMilli     = 1
	MaxRetainMilli     = 30 * 24 * 3600e3 // 2,592,000,000
	DefaultRetainMilli = 7 * 24 * 3600e3  // 604,800,000

	// MaxAcceptedRetainMilli bounds the RETAIN of ACCEPT. A record with more than MaxRetainMilli is malformed,
	// so only the key's deadline has the rest.
	MaxAcceptedRetainMilli = 400 * 24 * 3600e3 // 34,560,000,000
)

// MaxFence is the greatest possible fence.
const MaxFence = 1<<63 - 1

// State of a record. The numbers are part of the format.
type State uint8

const (
	Claimed  State = 1
	Accepted State = 2
	Released State = 3 // abandoned, and kept for its fingerprint or attempt
)

// Record is a decoded record. Its slices point into the stored bytes or into the request.
type Record struct {
	State       State
	RetainMilli int64
	Fence       int64 // at least 1
	MomentMilli int64 // of a claimed record: the end of the lease; of the others: when they came into their state
	Token       [TokenBytes]byte
	Options
	HasResult bool // only of an accepted record. The result may be empty
	Result    []byte
}

// Options are what a CLAIM can store beside its times. Empty means not given.
type Options struct {
	Fingerprint []byte // of the request. Other requests conflict
	Attempt     []byte // a secret of the caller, by which it gets its own claim again
	Label       []byte // for people
	Hold        bool   // nobody takes over when the lease ends
}

func (o *Options) given() bool { return o.Hold || len(o.Fingerprint)+len(o.Attempt)+len(o.Label) > 0 }

// Extended tells whether r needs version 2 of the format.
func (r *Record) Extended() bool { return r.HasResult || r.given() }

// DeadlineMilli is when the key of r expires, unless [Record.Prolonged]. An unaccepted claim stays for the retention
// time after its lease, so its holder can still accept it if nobody takes over. The sum
// cannot overflow, because both numbers are within bounds.
func (r *Record) DeadlineMilli() int64 { return r.MomentMilli + r.RetainMilli }

// Prolonged tells whether an ACCEPT with more than MaxRetainMilli can have given this deadline to the key of r.
func (r *Record) Prolonged(deadlineMilli int64) bool {
	retainMilli := deadlineMilli - r.MomentMilli
	return r.State == Accepted && r.RetainMilli == MaxRetainMilli && retainMilli > MaxRetainMilli && retainMilli <= MaxAcceptedRetainMilli
}

// SinceMilli returns when the record came into its state. For a claim it is the time in its
// fence, which RENEW does not change.
func (r *Record) SinceMilli() int64 {
	if r.State != Claimed {
		return r.MomentMilli
	}
	return r.ClaimedMilli()
}

// ClaimedMilli returns when the record's last claim was made.
func (r *Record) ClaimedMilli() int64 { return r.Fence>>fenceShift + fenceEpochMilli }

// ErrBadRecord means one of three things: the stored bytes are no valid record, the
// record has lost its deadline, or its fence was never given out. Such a key must not be
// decided on, and above all not be claimed as new.
var ErrBadRecord = errors.New("malformed deduplication record")

// TokenOK tells whether the length of a client's token is within bounds. A token within
// bounds that CLAIM never returned is stale, not malformed.
func TokenOK(token []byte) bool { return len(token) >= 1 && len(token) <= MaxTokenArgBytes }
