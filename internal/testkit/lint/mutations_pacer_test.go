package lint

func init() {
	mutations = append(mutations, []mutation{
		{0, "all events of an inbox are in one lane", "internal/app/inbox/queues.go",
			`e.Host + " " + e.Target + " " + e.Type`, "e.Host", "inbox.TestSimulation", false},
		{0, "the backlog of an outage waits for each event's own delay", "internal/app/inbox/health.go",
			"		rule.Early = q.credit\n", "", "inbox.TestSimulation", false},
	}...)
}
