package upstream

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		failedRequest
		want Verdict
	}{
		"nothing was written":             {failedRequest{}, NotSent},
		"declined":                        {failedRequest{written: true, declined: true, heard: true}, NotBegun},
		"closed before it arrived":        {failedRequest{written: true, ending: endedBefore}, NotSent},
		"answered before it arrived":      {failedRequest{written: true, heard: true, ending: endedBefore}, MayHaveBegun},
		"closed after the body":           {failedRequest{written: true, ending: endedByClose}, MayHaveBegun},
		"reset after the body":            {failedRequest{written: true, ending: endedByReset}, MayHaveBegun},
		"closed without a receipt":        {failedRequest{written: true, withheld: true, ending: endedByClose}, receiptMissing},
		"reset without a receipt":         {failedRequest{written: true, withheld: true, ending: endedByReset}, receiptMissing},
		"silence":                         {failedRequest{written: true, withheld: true}, MayHaveBegun},
		"a receipt, but no time to go on": {failedRequest{written: true, withheld: true, heard: true, ending: endedByReset}, MayHaveBegun},
	} {
		require.Equal(t, c.want, c.verdict(), name)
	}
}

func TestPlan(t *testing.T) {
	start := time.Unix(1e9, 0)
	type step func(*findings)
	greet := func(s *server) step { return func(f *findings) { f.greeted(s) } }
	probed := func(h habit) step {
		return func(f *findings) {
			f.probed(pathProbe, answer{status: 404}, false, start)
			f.habit = h
		}
	}
	request := func(status int, continued bool, server string) step {
		return func(f *findings) {
			f.answered(answer{status: status, asked: true, continued: continued, server: server}, false, start)
		}
	}
	unasked := func(status int) step { return func(f *findings) { f.answered(answer{status: status}, false, start) } }
	failure, mute, limit := func(f *findings) { f.failed(start) }, func(f *findings) { f.mute(start) }, func(f *findings) { f.limit(start) }
	paid, withReceipt, withProbes := request(200, true, "gunicorn"), plan{receipts: true}, plan{probes: 2}
	for name, c := range map[string]struct {
		server *server
		steps  []step
		after  time.Duration
		noBody bool
		want   plan
	}{
		"nothing is known":           {server: otherServer, want: withProbes},
		"Go":                         {server: golang, steps: []step{probed(keepsOpen)}, after: time.Hour, want: plan{probes: 1}},
		"Go has failed":              {server: golang, steps: []step{probed(keepsOpen), failure}, want: withProbes},
		"uWSGI":                      {server: otherServer, steps: []step{probed(closes)}, want: plan{single: true}},
		"uWSGI was idle":             {server: otherServer, steps: []step{probed(closes)}, after: idleTime, want: withProbes},
		"Node":                       {server: node, steps: []step{probed(keepsOpen)}, want: plan{announces: true}},
		"Varnish":                    {server: node, steps: []step{probed(closes)}, want: plan{single: true}},
		"a proxy":                    {server: proxy},
		"puma":                       {server: puma, want: plan{receipts: true, single: true}},
		"puma, without a body":       {server: puma, steps: []step{probed(keepsOpen)}, noBody: true, want: plan{probes: 1, receipts: true}},
		"gunicorn":                   {server: gunicorn, steps: []step{paid, paid}, after: time.Hour, want: withReceipt},
		"gunicorn is back":           {server: gunicorn, steps: []step{failure, greet(gunicorn)}, want: withReceipt},
		"gunicorn's own 500":         {server: gunicorn, steps: []step{paid, request(500, true, anonymous)}, want: withReceipt},
		"a client's bad request":     {server: gunicorn, steps: []step{request(431, false, anonymous)}, want: withReceipt},
		"Go was greeted":             {server: gunicorn, steps: []step{greet(golang), greet(gunicorn)}, want: withProbes},
		"Go has read a body":         {server: gunicorn, steps: []step{paid, request(200, true, "")}, want: withProbes},
		"a proxy in Node fails":      {server: gunicorn, steps: []step{paid, request(500, true, "")}, want: withProbes},
		"an answer without 100":      {server: gunicorn, steps: []step{request(402, false, "gunicorn")}, want: withProbes},
		"417":                        {server: gunicorn, steps: []step{request(417, false, "gunicorn")}, want: withProbes},
		"a reset cut off an answer":  {server: gunicorn, steps: []step{(*findings).lostAnswer}, want: withProbes},
		"muted":                      {server: otherServer, steps: []step{mute}},
		"muted a while ago":          {server: otherServer, steps: []step{mute}, after: mutedTime, want: withProbes},
		"muted, and then down":       {server: otherServer, steps: []step{mute, failure}, want: withProbes},
		"limited, and then down":     {server: otherServer, steps: []step{limit, failure}, want: withProbes},
		"limited, and back":          {server: otherServer, steps: []step{limit, failure, greet(otherServer)}},
		"limited a while ago":        {server: otherServer, steps: []step{limit}, after: limitedTime, want: withProbes},
		"Node, without receipts":     {server: node, steps: []step{probed(keepsOpen), func(f *findings) { f.unwanted = true }}, want: plan{probes: 1}},
		"Node has not greeted again": {server: otherServer, steps: []step{greet(node), probed(keepsOpen)}, want: plan{probes: 1}},
		"a client's other errors":    {server: gunicorn, steps: []step{request(400, false, anonymous), request(413, false, anonymous), request(414, false, anonymous)}, want: withReceipt},
		"a success without a name":   {server: gunicorn, steps: []step{paid, request(200, true, anonymous)}, want: withProbes},
		"an answer without Expect":   {server: gunicorn, steps: []step{unasked(200)}, want: withReceipt},
		"a late 503 after a failure": {server: otherServer, steps: []step{failure, func(f *findings) { f.answered(answer{status: 503}, true, start) }}, want: withProbes},
		"a 429 without a probe":      {server: otherServer, steps: []step{probed(keepsOpen), unasked(429)}, want: plan{probes: 1}},
		"no limit counts Node's":     {server: node, steps: []step{limit}, want: withProbes},
	} {
		f := findings{server: c.server}
		for _, step := range c.steps {
			step(&f)
		}
		c.want.probe = c.server.probe
		require.Equal(t, c.want, f.plan(c.server, !c.noBody, start.Add(c.after)), name)
	}
}

func TestWhoIsGreetedAgain(t *testing.T) {
	now := time.Unix(1e9, 0)
	for s, again := range map[*server]bool{gunicorn: true, puma: true, proxy: false, haproxy: false, node: false, golang: false, otherServer: false} {
		f := findings{answeredAt: now, greetedAt: now}
		f.greeted(s)
		require.Same(t, s, f.known(now.Add(greetingLasts-1)))
		require.Equal(t, again, f.known(now.Add(greetingLasts)) == nil, s.name)
		require.Equal(t, s == proxy, f.needsKnock(now.Add(idleTime)), s.name)
		f.failed(now)
		require.Nil(t, f.known(now), s.name)
	}
}

func TestOneCloseIsNoHabit(t *testing.T) {
	f := findings{habit: keepsOpen}
	require.False(t, f.closed(false))
	require.True(t, f.closed(true))
	require.True(t, f.closed(false))
}

func TestAnOutageEndsWithAnAnswerOrAPause(t *testing.T) {
	var f findings
	now := time.Unix(1e9, 0)
	failAfter := func(d time.Duration) bool {
		now = now.Add(d)
		f.failed(now)
		return f.downFor(maxPatience, now)
	}
	require.False(t, failAfter(0))
	require.False(t, failAfter(maxPatience-1))
	require.True(t, failAfter(1))
	require.False(t, failAfter(maxPatience+1))
	require.True(t, failAfter(maxPatience))
	f.answered(answer{status: 200}, false, now)
	require.False(t, f.downFor(0, now))
	require.False(t, failAfter(1))
	require.True(t, failAfter(maxPatience))
}

// gunicorn and puma report each greeting as an error.
func TestNoGreetingIsSentWithoutNeed(t *testing.T) {
	now := time.Unix(1e9, 0)
	for name, f := range map[string]findings{
		"it has not paused":       {server: gunicorn, answeredAt: now},
		"receipts are turned off": {server: gunicorn, unwanted: true},
		"receipts are distrusted": {server: gunicorn, distrusted: true},
	} {
		require.Same(t, gunicorn, f.known(now), name)
	}
}

func TestWhatADroppedGreetingShows(t *testing.T) {
	for name, c := range map[string]struct {
		before findings
		want   *server
	}{
		"a forwarder whose service is down": {findings{}, nil},
		"gunicorn is restarting":            {findings{server: gunicorn, stale: true}, nil},
		"another greeting was answered":     {findings{server: gunicorn, habit: keepsOpen}, gunicorn},
		"it answers probes":                 {findings{habit: keepsOpen}, otherServer},
		"its successor answers probes":      {findings{server: gunicorn, stale: true, habit: closes}, otherServer},
	} {
		c.before.greetingDropped()
		require.Equal(t, c.want, c.before.known(time.Time{}), name)
	}
}

// A probe that an application or a limit sees must not pass for one that only Node or Go sees (E5).
func TestAProbeUnmasksAServerThatOnlyLooksAlike(t *testing.T) {
	for name, c := range map[string]struct {
		before *server
		answer answer
		want   *server
	}{
		"Node":                    {node, answer{status: 417}, node},
		"not Node":                {node, answer{status: 200}, otherServer},
		"Go":                      {golang, answer{status: 200}, golang},
		"not Go":                  {golang, answer{status: 200, limited: true}, otherServer},
		"gunicorn with its limit": {gunicorn, answer{status: 200, limited: true}, gunicorn},
	} {
		f := findings{server: c.before}
		f.probed(c.before.probe, c.answer, false, time.Time{})
		require.Same(t, c.want, f.server, name)
	}
}
