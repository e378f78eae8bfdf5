package lint

// inboxMutations break the promises of the gateway's inbox.
var inboxMutations = []mutation{
	{5, "the inbox answers 200 although the store has failed", "internal/app/gateway/intake.go",
		"	case err != nil:\n		return &failure{problemNoStore", "	case false:\n		return &failure{problemNoStore",
		"gateway.TestAFailedStoreLeavesTheIDUnusedAndStopsNoDeliverer", false},
	{3, "undelivered events expire with their records", "internal/app/store/hapax/inbox/lua/records.lua",
		"      record(to, fields.label, fields.result)\n", "",
		"app/store/hapax/inbox.TestUndeliveredEventsOutliveTheirRecords", false},
	{3, "the inbox takes an event for delivered while its service is down", "internal/app/inbox/pacer.go",
		"	case Duplicate:\n		report.State = Delivered\n	case Unreachable:", "	case Duplicate, Unreachable:\n		report.State = Delivered\n	case \"\":",
		"e2e/core.TestInboxSurvivesKills", false},
}
