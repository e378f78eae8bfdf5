package clusterops

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// withSpares has the leader h:1, the follower h:2, the stopped voter h:3, and spares from h:4 on.
type withSpares struct {
	canned
	mu    sync.Mutex
	votes map[int]bool // by member
}

func (c *withSpares) Do(ctx context.Context, address string, args ...any) (any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if args[1] == "forget" {
		return c.forget(args[3:])
	}
	for port := range c.votes {
		lines, voters := follows, 0
		for i, member := range slices.Sorted(maps.Keys(c.votes)) {
			up := member != 3
			lines += fmt.Sprintf(" cluster_node%d:id=%016x,ip=h,port=%[2]d,myself=%t,votes=%t,up=%t,current=%[5]t", i, member, member == port, c.votes[member], up)
			if up && c.votes[member] {
				voters++
			}
		}
		if port == 1 {
			lines += fmt.Sprint(" cluster_leads:1 min_slaves_good_slaves:", voters-1)
		}
		if port != 3 {
			c.setInfo(port, lines)
		}
	}
	return c.canned.Do(ctx, address, args...)
}

func (c *withSpares) forget(options []any) (any, error) {
	heir := 4 // the first spare
	if len(options) > 0 {
		heir = int(parseID(fmt.Sprint(options[1])))
	}
	delete(c.votes, 3)
	c.votes[heir] = true
	return "OK", nil
}

func TestReplaceGivesTheVoteToTheNamedNode(t *testing.T) { synctest.Test(t, testReplace) }

func testReplace(t *testing.T) {
	nodes := &withSpares{replies: map[string]any{}, votes: map[int]bool{1: true, 2: true, 3: true, 4: false, 5: false}}
	tool := &Tool{Nodes: nodes, Seeds: []string{"h:1"}, Progress: func(string) {}, Patience: time.Minute}
	plan, err := tool.PlanReplacement(t.Context(), "h:3", "h:5")
	require.NoError(t, err)
	require.NoError(t, tool.Replace(t.Context(), plan))
	require.True(t, nodes.votes[5])
	require.False(t, nodes.votes[4])
}

// replyError is an error reply of a server.
type replyError string

func (e replyError) Error() string { return string(e) }
func (replyError) RedisError()     {}

// handingOver has three voters, of which h:1 leads at first.
type handingOver struct {
	canned
	mu       sync.Mutex
	answers  []error // to each CLUSTER FAILOVER
	changeAt int     // h:2 leads after so many requests
	requests int
}

func (c *handingOver) Do(ctx context.Context, address string, args ...any) (any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if args[1] == "failover" {
		c.requests++
		return "OK", c.answers[c.requests-1]
	}
	for port := 1; port <= 3; port++ {
		lines := follows
		for member := 1; member <= 3; member++ {
			lines += fmt.Sprintf(" cluster_node%d:id=%016x,ip=h,port=%[2]d,myself=%t,votes=true,up=true,current=true", member-1, member, member == port)
		}
		if changed := c.requests >= c.changeAt; port == 1 && !changed || port == 2 && changed {
			lines += " cluster_leads:1 min_slaves_good_slaves:2"
		}
		c.setInfo(port, lines)
	}
	return c.canned.Do(ctx, address, args...)
}

func TestFailoverLooksWhoLeadsAfterAnUnclearAnswer(t *testing.T) { synctest.Test(t, testFailover) }

func testFailover(t *testing.T) {
	const (
		noLeader = replyError("ERR No node leads at the moment. Try again later.")
		noAnswer = replyError("ERR The leader has not answered, but may still hand over. Try again later.")
		noTarget = replyError("ERR FAILOVER requires a connected replica that votes.")
	)
	for name, test := range map[string]struct {
		answers  []error
		changeAt int
		failure  string
	}{
		"the leader answers late":       {answers: []error{noAnswer}, changeAt: 1},
		"no node leads meanwhile":       {answers: []error{noLeader}, changeAt: 1},
		"the reply is lost":             {answers: []error{errors.New("connection reset")}, changeAt: 1},
		"the request is lost":           {answers: []error{noAnswer, nil}, changeAt: 2},
		"the hand-over is on its way":   {answers: []error{noAnswer, noTarget}, changeAt: 2},
		"a refusal":                     {answers: []error{noTarget}, changeAt: 9, failure: "requires a connected replica"},
		"an accepted request is futile": {answers: []error{noAnswer, nil}, changeAt: 9, failure: "h:2 does not lead yet"},
	} {
		nodes := &handingOver{replies: map[string]any{}, answers: test.answers, changeAt: test.changeAt}
		tool := &Tool{Nodes: nodes, Seeds: []string{"h:1"}, Progress: func(string) {}, Patience: time.Minute}
		plan, err := tool.PlanFailover(t.Context(), "", "h:2")
		require.NoError(t, err, name)
		if err = tool.Failover(t.Context(), plan); test.failure == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, test.failure, name)
		}
		require.Equal(t, len(test.answers), nodes.requests, name)
	}
}
