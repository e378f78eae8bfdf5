package console

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

type overview struct {
	Health  finding
	More    []finding
	Charts  []chart
	Rooms   []room
	Nodes   []node // with several groups, only those that need attention
	Groups  []groupRow
	Moves   []move
	Records string
	Server  string
}

func (c *Console) overview(w http.ResponseWriter, _ *http.Request) {
	samples, now := c.monitor.history(), time.Now()
	s := last(samples)
	var o overview
	switch age := now.Sub(s.at); {
	case age > freshFor+askTimeout, age > freshFor && s.err == nil: // an error stays while the next question waits
		o.Health.notice = notice{neutral, "Waiting for the store to answer.", "This page goes on by itself.", ""}
	case s.err != nil:
		o.Health.notice = trouble(c.target.Explain(s.err))
	case s.has("postgres_version"):
		o.describePostgres(s)
	case !s.has("hapax_version"):
		o.Health.notice = notice{bad, "This server is not Hapax.", "Start the console with the address of a Hapax server.", ""}
	case s.sum("loading") == 1:
		o.Health.notice = loading
	default:
		var all []finding
		if _, clusterURL := c.store.Redis().(*redis.ClusterClient); s.groups != nil {
			all = o.describeGroups(samples, clusterURL)
		} else {
			o.Rooms, o.Nodes = []room{memoryRoom(samples), diskRoom(samples)}, nodes(samples)
			all = health(samples, o.Nodes, o.Rooms)
		}
		o.Health, o.More = all[0], all[1:]
		o.Records = counted(s.sum("records"), "record", "records")
		o.Server = "Up for " + span(time.Duration(s.sum("uptime_in_seconds"))*time.Second)
		if version := s.info["hapax_version"]; version != "unknown" {
			o.Server += " with Hapax " + version
		}
	}
	// During an outage, the charts show what came before it.
	if slices.ContainsFunc(samples, func(s sample) bool { return s.has("hapax_version") }) {
		o.Charts = charts(samples, now)
	}
	c.page(w, http.StatusOK, "overview", frame{
		Title: strings.TrimSuffix(o.Health.Title, "."), Tab: "overview", Poll: "/", PollMilli: pollEvery.Milliseconds(), Body: o,
	})
}

type node struct {
	Address, State, Detail string
	Tone                   tone
}

// nodes describes the cluster as the node of the last sample sees it.
func nodes(samples []sample) []node {
	s := last(samples)
	switch {
	case !s.has("cluster_nodes"):
		return []node{{"This server", "Serves", "It runs alone, without other nodes.", good}}
	case s.follows() && s.info["master_link_status"] != "up":
		return []node{{"This node", "No leader", "", bad}}
	case s.follows():
		return []node{{s.leaderAddress(), "Leads", "", good}, {"This node", "Follows", "Only the leader knows who lags.", neutral}}
	}
	all := []node{{"The node that answers", "Leads", "", good}}
	offsets, before := s.followers(), last(samples[:len(samples)-1])
	for _, address := range slices.Sorted(maps.Keys(offsets)) {
		n := node{address, "Follows", "", neutral}
		// Under load a node always lacks a few records. It lags if it lacks some from the sample before.
		if s.sameRun(before) && offsets[address] < before.sum("master_repl_offset") {
			n = node{address, "Lags", counted(s.sum("master_repl_offset")-offsets[address], "record", "records") + " behind", warn}
		}
		all = append(all, n)
	}
	for i, address := range s.members {
		if _, up := offsets[address]; i == 0 {
			all[0].Address = address
		} else if !up {
			all = append(all, node{address, "Down", "", bad})
		}
	}
	for int64(len(all)) < s.sum("cluster_nodes") {
		all = append(all, node{"Another node", "Down", "", bad})
	}
	return all
}
