package prestop

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
)

// cluster has the voters a, b and c, and the spare d. A host that is not in pages is down.
type cluster struct {
	gates map[string]*Gate
	pages map[string]http.Handler
}

func answer(status int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{map[string]*Gate{}, map[string]http.Handler{}}
	nodes := []command.ClusterNode{{ID: 1, Host: "a", Voter: true}, {ID: 2, Host: "b", Voter: true}, {ID: 3, Host: "c", Voter: true}, {ID: 4, Host: "d"}}
	for _, n := range nodes {
		g := New(func() command.ClusterView { return command.ClusterView{Self: n.ID, Nodes: nodes} }, t.Logf)
		g.ask = func(_ context.Context, url string) (*http.Response, error) {
			r, w := httptest.NewRequest(http.MethodGet, url, nil), httptest.NewRecorder()
			pages := c.pages[r.URL.Hostname()]
			if pages == nil {
				return nil, errors.New("connection refused")
			}
			pages.ServeHTTP(w, r)
			return w.Result(), nil
		}
		c.gates[n.Host], c.pages[n.Host] = g, g.Around(answer(http.StatusOK))
	}
	return c
}

// sees changes what node c knows of the cluster.
func (c *cluster) sees(change func(v *command.ClusterView)) {
	v := c.gates["c"].view()
	change(&v)
	c.gates["c"].view = func() command.ClusterView { return v }
}

const never = -1

// waits returns how many rounds the stop of a host waits. between runs after each of them.
func (c *cluster) waits(host string, between func(rounds int)) (rounds int) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	c.gates[host].pause = func() {
		if rounds++; rounds == 3*lonelyRounds {
			cancel()
		}
		between(rounds)
	}
	if !c.gates[host].await(ctx, "9121") {
		return never
	}
	return rounds
}

func TestAStopWaitsForTheMajority(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(*cluster)
		rounds  int
	}{
		"all serve":               {func(*cluster) {}, 0},
		"one waits for its stop":  {func(c *cluster) { c.gates["a"].wanted.Add(1) }, 0},
		"one is down":             {func(c *cluster) { delete(c.pages, "a") }, never},
		"one has not caught up":   {func(c *cluster) { c.pages["a"] = c.gates["a"].Around(answer(503)) }, never},
		"one has a new id":        {func(c *cluster) { c.pages["a"] = c.pages["d"] }, never},
		"one is about to stop":    {func(c *cluster) { c.waits("a", nil) }, never},
		"two are down":            {func(c *cluster) { clear(c.pages) }, lonelyRounds - 1},
		"the last two are to end": {func(c *cluster) { delete(c.pages, "a"); c.gates["b"].wanted.Add(1) }, lonelyRounds - 1},
		"one has no vote yet":     {func(c *cluster) { c.sees(func(v *command.ClusterView) { v.Nodes[0].Voter, v.MissingVotes = false, 1 }) }, never},
		"only two are to vote":    {func(c *cluster) { c.sees(func(v *command.ClusterView) { v.Nodes[0].Voter = false }) }, 0},
		"one cannot lead": {func(c *cluster) {
			c.sees(func(v *command.ClusterView) { v.Leader, v.Nodes[1].Informed = v.Self, true })
		}, never},
		"a standalone server": {func(c *cluster) { c.gates["c"].view = func() (none command.ClusterView) { return } }, 0},
	} {
		c := newCluster(t)
		test.prepare(c)
		require.Equal(t, test.rounds, c.waits("c", func(int) {}), name)
	}
}

func TestElectionsDoNotEndTheWait(t *testing.T) {
	c := newCluster(t)
	a := c.pages["a"]
	delete(c.pages, "a")
	require.Equal(t, 2*lonelyRounds, c.waits("c", func(rounds int) {
		c.pages["b"] = answer(503)
		if rounds%(lonelyRounds/2) == 0 {
			c.pages["b"] = c.gates["b"].Around(answer(200))
		}
		if rounds == 2*lonelyRounds {
			c.pages["a"] = a
		}
	}))
}

func TestOfTwoStopsAtOnceOneWaits(t *testing.T) {
	c := newCluster(t)
	b := c.pages["b"]
	c.pages["b"] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // c has just seen that a serves
		c.pages["b"] = b
		require.Equal(t, never, c.waits("a", func(int) {}))
		b.ServeHTTP(w, r)
	})
	require.Zero(t, c.waits("c", nil))
}
