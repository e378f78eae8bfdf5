package sim

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The model of DEDUP, written from docs/commands/idempotency.md and docs/internals/format/dedup-record.md. It
// uses placeholders for tokens and fences, see secrets.go.

const (
	badDedup       = "BADRECORD Key holds a string that is not a DEDUP record with a deadline"
	staleToken     = "STALE The token does not hold this claim"
	staleAttempt   = "STALE This attempt has abandoned its claim"
	notUnknown     = "STALE The outcome of this claim is not unknown"
	stillOpen      = "UNSETTLED The claim is still open. Erase it after it is accepted or abandoned"
	settledAlready = "SETTLED The token has accepted this claim already"

	defaultRetainMilli = 604_800_000
)

// The states of a record, as they are stored.
const (
	isClaimed = 1 + iota
	isAccepted
	isReleased
)

// claimOptions are the options of CLAIM that a record keeps.
type claimOptions struct {
	fingerprint, attempt, label string
	hold                        bool
}

// word returns the argument that follows an option of DEDUP.
func word(args []string, option string) (value string, given bool) {
	if i := slices.Index(args, option); i >= 0 {
		return args[i+1], true
	}
	return "", false
}

func optionsOf(args []string) (o claimOptions) {
	o.fingerprint, _ = word(args, "FINGERPRINT")
	o.attempt, _ = word(args, "ATTEMPT")
	o.label, _ = word(args, "LABEL")
	o.hold = slices.Contains(args, "HOLD")
	return o
}

func (o claimOptions) none() bool { return o == claimOptions{} }

func (o claimOptions) conflicts(other claimOptions) bool {
	return o.fingerprint != "" && other.fingerprint != "" && o.fingerprint != other.fingerprint
}

func (o claimOptions) sameAttempt(other claimOptions) bool {
	return o.attempt != "" && o.attempt == other.attempt
}

// outlivesAbandon reports whether ABANDON leaves a released record.
func (o claimOptions) outlivesAbandon() bool { return o.fingerprint != "" || o.attempt != "" }

// claimResult is what ACCEPT has stored.
type claimResult struct {
	result    string
	hasResult bool
}

func resultOf(args []string) (r claimResult) {
	r.result, r.hasResult = word(args, "RESULT")
	return r
}

// duplicate returns the reply to a CLAIM with these options.
func (r claimResult) duplicate(o claimOptions) string {
	if r.hasResult && !o.none() {
		return array(bulk("duplicate"), bulk(r.result))
	}
	return array(bulk("duplicate"))
}

// dedupRecord is the decoded record, or zero. claim is the number of the CLAIM that created it.
type dedupRecord struct {
	state          byte
	retain, moment int64
	claim          int
	claimOptions
	claimResult
}

func (r dedupRecord) extended() bool { return !r.none() || r.hasResult }

func bit(set bool) byte {
	if set {
		return 1
	}
	return 0
}

func (r dedupRecord) pack() string {
	b := append([]byte("\xF1DD"), 1+bit(r.extended()), r.state)
	b = binary.LittleEndian.AppendUint32(b, uint32(r.retain))
	b = append(b, fenceMark(r.claim)...)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.moment))
	b = append(b, tokenMark(r.claim)...)
	if !r.extended() {
		return string(b)
	}
	b = append(b, bit(r.hold)|bit(r.hasResult)<<1, byte(len(r.fingerprint)), byte(len(r.attempt)))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(r.label)))
	return string(b) + r.fingerprint + r.attempt + r.label + r.result
}

const dedupRecordBytes = 5 + 4 + fenceBytes + 8 + tokenBytes

// unpackDedup decodes a record that the model has made. APPEND may have added bytes to it.
func unpackDedup(e entry) (r dedupRecord, ok bool) {
	s := e.value
	if e.deadline == 0 || len(s) < dedupRecordBytes || !strings.HasPrefix(s, "\xF1DD") {
		return r, false
	}
	n, err := strconv.Atoi(s[10:16])
	if err != nil {
		panic(fmt.Sprintf("the model holds a record that it did not make: %q", s))
	}
	r = dedupRecord{
		state: s[4], claim: n,
		retain: int64(binary.LittleEndian.Uint32([]byte(s[5:9]))),
		moment: int64(binary.LittleEndian.Uint64([]byte(s[17:25]))),
	}
	rest := s[dedupRecordBytes:]
	take := func(n int) (text string) {
		text, rest = rest[:n], rest[n:]
		return text
	}
	if s[3] == 2 {
		head := []byte(take(5))
		r.hold, r.hasResult = head[0]&1 != 0, head[0]&2 != 0
		r.fingerprint, r.attempt, r.label = take(int(head[1])), take(int(head[2])), take(int(binary.LittleEndian.Uint16(head[3:])))
	}
	r.result = rest
	return r, r.hasResult || rest == ""
}

// store writes r to the key, with the deadline that r implies.
func (c *call) store(r dedupRecord) {
	c.put(c.args[1], entry{value: r.pack(), deadline: r.moment + r.retain})
}

func modelDedup(c *call) {
	e, live := c.find(c.args[1])
	var r dedupRecord
	if live {
		var ok bool
		if r, ok = unpackDedup(e); !ok {
			c.fail(badDedup)
			return
		}
	}
	switch c.args[2] {
	case "CLAIM":
		c.claim(r, e.deadline)
	case "INFO":
		c.dedupInfo(live, r, e.deadline)
	case "ERASE":
		c.erase(live, r, e.deadline)
	default:
		c.settle(live, r)
	}
}

func (c *call) erase(live bool, r dedupRecord, deadline int64) {
	switch {
	case r.state == isClaimed:
		c.fail(stillOpen)
		return
	case r.hasResult || r.label != "":
		r.label, r.claimResult = "", claimResult{}
		c.put(c.args[1], entry{value: r.pack(), deadline: deadline})
	}
	c.int(int64(bit(live)))
}

func (c *call) claim(r dedupRecord, deadline int64) {
	o, lease := optionsOf(c.args), c.number(3)
	inflight := func(milli int64) string { return array(bulk("inflight"), fmt.Sprintf(":%d\r\n", milli)) }
	switch taken := r.state == isClaimed; {
	case r.conflicts(o):
		c.reply = array(bulk("conflict"))
	case r.state == isAccepted:
		c.reply = r.duplicate(o)
	case r.state == isReleased && r.sameAttempt(o):
		c.fail(staleAttempt)
	case taken && r.sameAttempt(o):
		c.claimsAgain = true
		c.grant(r, lease)
	case taken && c.now < r.moment:
		c.reply = inflight(r.moment - c.now)
	case taken && r.hold && o.none():
		c.reply = inflight(min(lease, deadline-c.now))
	case taken && r.hold:
		c.reply = array(bulk("unknown"))
	default:
		o.fingerprint = cmp.Or(o.fingerprint, r.fingerprint)
		c.grant(dedupRecord{state: isClaimed, retain: c.retainOr(defaultRetainMilli), claim: c.secrets.add(c.args[1], c.now, r.claim), claimOptions: o}, lease)
	}
}

func (c *call) retainOr(otherwise int64) int64 {
	if retain, given := c.option("RETAIN"); given {
		return retain
	}
	return otherwise
}

func (c *call) grant(r dedupRecord, lease int64) {
	r.moment = c.now + lease
	c.store(r)
	c.reply = array(bulk("claimed"), bulk(tokenHexMark(r.claim)), ":"+fenceTextMark(r.claim)+"\r\n")
}

// settle runs ACCEPT, ABANDON and RENEW.
func (c *call) settle(live bool, r dedupRecord) {
	action := c.args[2]
	r.retain = c.retainOr(r.retain)
	if slices.Contains(c.args, "FORGET") {
		r.fingerprint = ""
	}
	switch {
	case !live || !c.secrets.is(r.claim, c.args[3]), r.state == isReleased, r.state == isAccepted && action == "RENEW":
		c.fail(staleToken)
		return
	case r.state == isAccepted:
		c.fail(settledAlready)
		return
	case slices.Contains(c.args, "RECONCILED") && (!r.hold || c.now < r.moment):
		c.fail(notUnknown)
		return
	case action == "ABANDON" && r.outlivesAbandon():
		r.state, r.moment = isReleased, c.now
		c.store(r)
	case action == "ABANDON":
		c.drop(c.args[1])
	case action == "ACCEPT":
		r.state, r.moment, r.attempt, r.claimResult = isAccepted, c.now, "", resultOf(c.args)
		c.store(r)
	case action == "RENEW":
		r.moment = c.now + c.number(4)
		c.store(r)
	}
	c.int(1)
}

func (c *call) dedupInfo(live bool, r dedupRecord, deadline int64) {
	if !live || r.state == isReleased && r.fingerprint == "" {
		c.null()
		return
	}
	claimedAt := c.secrets.claim(r.claim).now
	state, lease, accepted, since := "claimed", max(r.moment-c.now, 0), int64(0), claimedAt
	switch {
	case r.state == isAccepted:
		state, lease, accepted, since = "accepted", 0, r.moment, r.moment
	case r.state == isReleased:
		state, lease, since = "released", 0, r.moment
	case r.hold && lease == 0:
		state = "unknown"
	}
	number := func(n int64) string { return fmt.Sprintf(":%d\r\n", n) }
	fields := []string{bulk("state"), bulk(state), bulk("fence"), ":" + fenceTextMark(r.claim) + "\r\n",
		bulk("lease_ms"), number(lease), bulk("accepted_at"), number(accepted), bulk("retain_ms"), number(r.retain),
		bulk("ttl_ms"), number(deadline - c.now), bulk("age_ms"), number(c.now - since)}
	if r.extended() {
		resultBytes := int64(-1)
		if r.hasResult {
			resultBytes = int64(len(r.result))
		}
		fields = append(fields, bulk("hold"), number(int64(bit(r.hold))), bulk("claimed_at"), number(claimedAt),
			bulk("label"), bulk(r.label), bulk("result_bytes"), number(resultBytes))
	}
	c.reply = array(fields...)
}
