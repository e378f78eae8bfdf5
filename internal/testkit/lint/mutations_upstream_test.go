package lint

// upstreamMutations let the gateway add something that changes an answer (E5).
var upstreamMutations = []mutation{
	{e5, "Node gets Expect", "internal/app/gateway/upstream/server.go",
		`name: "Node", probe: expectationProbe}`, `name: "Node", probe: expectationProbe, receipts: true}`,
		"upstream.TestWhoGetsExpect", false},
	{e5, "a probe takes the place of a payment in the rate limit of a proxy", "internal/app/gateway/upstream/server.go",
		`name: "a proxy"}`, `name: "a proxy", probe: pathProbe}`,
		"e2e/core.TestGatewayUsesUpNoRateLimit", false},
	{e5, "a Node that is stopping takes a connection with a request for idle", "internal/app/gateway/upstream/once.go",
		"if c.announces && ", "if false && ",
		"e2e/core.TestGatewayBlocksNothingInARestartOfNode", false},
}
