package lint

// deployMutations let an upgrade cause an outage.
var deployMutations = []mutation{
	{e6, "a node stops while another one is down", "internal/server/prestop/prestop.go",
		"c.serving > c.voters/2", "c.serving >= c.voters/2",
		"prestop.TestAStopWaitsForTheMajority", false},
	{e6, "a full store takes the gateways out of their Service", "internal/app/gateway/health.go",
		`Get("exclude") == "store"`, `Get("exclude") == "nothing"`,
		"gateway.TestAFullStoreShows", false},
}
