package lint

const purgeDir = "internal/engine/purge/"

// upkeepMutations let a purge stop writes or report too much, and a repair take a wrong record.
var upkeepMutations = []mutation{
	{8, "purge: the live segment ends although no further one fits", "internal/wal/endearly.go",
		"if 2*nextBytes > d.Grant(budget.Write) {", "if nextBytes < 0 {",
		"engine.TestPurgeStopsNoPayments", false},
	{8, "purge: copies take the space of the log", "internal/engine/space/space.go",
		"d.o.Journal.SpaceErr() == nil {\n\t\tlimits", "d.o.Journal == nil {\n\t\tlimits",
		"engine.TestCopiesOfAPurgeLeaveSpaceForTheLog", false},
	{15, "purge: a node that is behind reports the present time", purgeDir + "run.go",
		"\t\t\tr.upToMilli = markedMilli\n", "",
		"sim.TestNodeThatIsBehindReportsNoPurge", false},
	{15, "purge: a restart forgets that the leader's files have arrived", purgeDir + "purge.go",
		"\treturn p.write(note{tMilli: p.sinceMilli})\n", "\treturn nil\n",
		"sim.TestNodePurgesTheFilesThatItFetches", false},
	{15, "a repair takes any record that the leader sends", "internal/shard/ondisk.go",
		"\tif !ref.Fits(key, value) {", "\tif len(value) == 0 {",
		"sim.TestRepairTakesNoOtherRecord", false},
}
