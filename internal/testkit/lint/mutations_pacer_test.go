package lint

func init() {
	mutations = append(mutations, []mutation{
		{0, "all events of an inbox are in one lane", "internal/app/inbox/queues.go",
			`e.Host + " " + e.Target + " " + e.Type`, "e.Host", "inbox.TestSimulation", false},
		{0, "the backlog of an outage waits for each event's own delay", "internal/app/inbox/health.go",
			"rule.Early = q.credit", "rule.Early = 0", "inbox.TestSimulation", false},
		{0, "hundreds of hanging lanes take all places", "internal/app/inbox/health.go",
			"h.hungLanes() >= places", "h.hungLanes() < 0", "inbox.TestAProvenLaneDoesNotWaitForHundredsOfHangingOnes", false},
		{0, "a lane that crashes the service takes its turn like any other", "internal/app/inbox/health.go",
			"q.crashes > h.tolerated", "q.crashes > mostCrashes", "inbox.TestEventsThatCrashTheServiceDoNotStarveGoodOnes", false},
		{0, "a gateway does not expect the retries of another gateway's hanging deliveries to hang", "internal/app/inbox/health.go",
			"run.Queue.afterHang()", "run.Queue", "inbox.TestHangsOnOneGatewayDoNotTakeAllRetryPlacesOnAnother", false},
		{0, "an event whose group of the store is down stops its route", "internal/app/inbox/pacer.go",
			"		if r.Isolated {", "		if false {", "inbox.TestWithoutARequest", false},
	}...)
}
