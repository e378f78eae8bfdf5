package sim

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	contestLeaseMilli = 3000
	contestGraceMilli = 3000
	tickMilli         = tickNano / 1e6
)

// contest is an owner and some retries of one operation, on a network that fails for all of them at once.
// The nodes give no grace period of their own, so only GRACE protects the owner.
type contest struct {
	*cluster
	rnd  *rand.Rand
	hold string // the option, or nothing

	token     string
	fence     int64
	endMilli  int64 // of the last lease that the owner was promised
	lastMilli int64 // of the last claim of a retry
	// reachedMilli is for how long claims have reached a leader since endMilli. A silence counts as a second at most.
	reachedMilli int64
}

var claimedToken = regexp.MustCompile(`claimed\r\n\$32\r\n(\w+)\r\n:(\d+)`)

// Whatever happens to the network and the leader, nobody acts on a lease before its owner has had the whole grace.
// And when the owner is dead, one attempt that keeps asking gets its answer. If that owner has followed a dead one,
// the answer goes to the attempt after it, at once.
func TestRandomGrace(t *testing.T) {
	for _, seed := range seedsOr(t, max(ordinaryNodeSeeds/3, 4)) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			c, _, _, _ := calmed(newCluster(t, seed, nodesAtFirst, false))
			k := &contest{cluster: c, rnd: rand.New(rand.NewPCG(seed, 1)), hold: []string{"", " HOLD"}[seed%2]}
			k.own(k.claim("the-owner"))
			k.survive(4)
			k.own(k.outliveTheOwner())
			k.survive(3)
			k.own(k.outliveTheSuccessor())
		})
	}
}

// own makes the attempt that has got this reply the owner. After "unknown", a reconciler releases the claim first.
func (k *contest) own(reply string) {
	if strings.Contains(reply, "unknown") {
		require.Equal(k.t, ":1\r\n", k.leader().say("DEDUP k ABANDON "+k.token+" RECONCILED"))
		reply = k.claim(fmt.Sprint("r", k.fence))
	}
	granted := claimedToken.FindStringSubmatch(reply)
	require.NotNil(k.t, granted, reply)
	fence, _ := strconv.ParseInt(granted[2], 10, 64)
	require.Greater(k.t, fence, k.fence)
	k.token, k.fence = granted[1], fence
	k.renew()
}

// survive lets the owner keep its claim through some outages, and die in one more.
func (k *contest) survive(outages int) {
	for range outages {
		k.outage()
		k.retriesAlone()
		if k.rnd.IntN(3) > 0 { // or the network fails again before the owner gets through
			k.renew()
		}
	}
	k.outage()
}

func (k *contest) nowMilli() int64 { return k.realNano / 1e6 }

func (k *contest) claim(attempt string) string {
	return k.leader().say(fmt.Sprintf("DEDUP k CLAIM %d ATTEMPT %016s GRACE %d%s", contestLeaseMilli, attempt, contestGraceMilli, k.hold))
}

func (k *contest) renew() {
	require.Equal(k.t, ":1\r\n", k.leader().say(fmt.Sprintf("DEDUP k RENEW %s %d", k.token, contestLeaseMilli)), "the owner has lost its claim")
	k.endMilli, k.reachedMilli = k.nowMilli()+contestLeaseMilli, 0
}

// outage lets no client through for up to three leases. The leader may change or restart meanwhile.
func (k *contest) outage() {
	k.rounds(k.rnd.IntN(3*contestLeaseMilli/int(tickMilli)), k.nodes...)
	switch leader := k.leader(); k.rnd.IntN(4) {
	case 0:
		leader.powerCut()
	case 1:
		leader.eng.Group().HandOver(k.nodes[k.rnd.IntN(len(k.nodes))].id)
	case 2:
		k.isolate(leader)
		k.rounds(60, k.nodes...)
		clear(k.cut)
	}
	for k.rounds(1, k.nodes...); k.leader() == nil || k.leader().say("SET serves 1") != "+OK\r\n"; {
		k.rounds(1, k.nodes...)
	}
}

// retry sends a claim, and reports whether the server has acted on the lease.
func (k *contest) retry(attempt string) (reply string, acted bool) {
	if k.lastMilli >= k.endMilli-clockSlackMilli {
		k.reachedMilli += min(k.nowMilli()-k.lastMilli, 1000)
	}
	k.lastMilli = k.nowMilli()
	reply = k.claim(attempt)
	if strings.Contains(reply, "lapsed") || strings.Contains(reply, "inflight") {
		return reply, false
	}
	require.Regexp(k.t, "claimed|unknown", reply)
	require.GreaterOrEqual(k.t, k.reachedMilli, int64(contestGraceMilli-clockSlackMilli), "the owner has not had its grace")
	return reply, true
}

// clockSlackMilli allows for the nodes' clocks, which are not exactly the test's.
const clockSlackMilli = 250

// retriesAlone lets several retries claim until the owner's grace is nearly used up.
func (k *contest) retriesAlone() {
	for range k.rnd.IntN(30) {
		if k.reachedMilli+min(k.nowMilli()-k.lastMilli, 1000) >= contestGraceMilli-2*clockSlackMilli {
			return
		}
		_, acted := k.retry("retry-" + strconv.Itoa(k.rnd.IntN(3)))
		require.False(k.t, acted)
		k.rounds(k.rnd.IntN(4), k.nodes...)
	}
}

// keepAsking returns the reply that acts on the lease, or else the last one that comes well after the grace.
func (k *contest) keepAsking(attempt string) (reply string, acted, waited bool) {
	for limitMilli := max(k.nowMilli(), k.endMilli) + contestGraceMilli + 2000; !acted && k.nowMilli() < limitMilli; k.rounds(3, k.nodes...) {
		reply, acted = k.retry(attempt)
		waited = waited || strings.Contains(reply, "lapsed")
	}
	return reply, acted, waited
}

func (k *contest) outliveTheOwner() string {
	reply, acted, _ := k.keepAsking("the-last")
	require.True(k.t, acted, "the retry waits for ever")
	return reply
}

func (k *contest) outliveTheSuccessor() string {
	reply, acted, waited := k.keepAsking("the-waiter")
	require.NotEqual(k.t, waited, acted, "only an attempt that has waited is held back: %q", reply)
	if !acted {
		reply, acted = k.retry("the-next")
		require.True(k.t, acted, "the next attempt waits again")
	}
	return reply
}
