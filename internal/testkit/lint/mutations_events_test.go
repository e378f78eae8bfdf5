package lint

// eventMutations strand, double or misdirect events when their routes change.
var eventMutations = []mutation{
	{e2, "a URL gets other ids with a new route", "internal/app/routing/heritage.go",
		"		return h.Names[i].Name\n", "		return own\n",
		"gateway.TestADuplicateRunsOnceDuringAChangeOfTheRoute", false},
	{e3, "a route takes over the URLs of another service", registryDir + "heritage.go",
		"		return sameUpstream || p.Inbox == old.Inbox\n", "		return true\n",
		"registry.TestWhoTakesOverAURL", false},
	{e2, "a start does not notice that the routes are lost", registryDir + "registry.go",
		"			m.lost = lostRoutes\n", "			_ = lostRoutes\n",
		"registry.TestAStartWarnsIfTheRoutesAreLost", false},
	{3, "a gateway that was frozen delivers a moved event", "internal/app/gateway/delivery/deliverer.go",
		"		return errWithdrawn\n", "		return nil\n",
		"gateway.TestALateDeliveryLeavesAMovedEventAlone", false},
	{3, "a move takes the mark of an earlier move for the event", "internal/app/inboxops/move.go",
		"	if err != nil || known == \"\" {\n", "	if err != nil || known != inbox.Dead {\n",
		"inboxops.TestAnEventMovesInACircle", false},
}
