package lint

// These breaks let the trouble of one caller of the gateway reach others.
func init() {
	mutations = append(mutations, []mutation{
		{e6, "a slow reader keeps its place of max-operations", "internal/app/gateway/exchange.go",
			"			x.leave()\n", "",
			"gateway.TestSlowReadersHoldNoMemoryAndNoPlace", false},
		{e6, "the response of a slow reader stays in memory", "internal/app/gateway/slow.go",
			"	d.rest = d.file.Then(rest)\n	return err == nil\n", "	d.rest = d.file.Then(rest)\n	return false\n",
			"gateway.TestSlowReadersHoldNoMemoryAndNoPlace", false},
		{e6, "one route may take a whole budget", "internal/app/gateway/memory/memory.go",
			"		room = min(room, free-(free+held)/8)\n", "",
			"gateway.TestAHungServiceLeavesAShareToOthers", false},
	}...)
}
