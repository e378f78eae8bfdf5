package lint

const registryDir = "internal/app/gateway/registry/"

// registryMutations let a gateway use the wrong store, forget its routes, or take another service's events.
var registryMutations = []mutation{
	{e2, "an empty store passes for the one in store-id", "internal/app/store/values.go",
		"		return otherStore(\": it has no id, so it is new or was emptied. \" + advice)\n", "		return nil\n",
		"registry.TestTheIDOfTheStore", false},
	{e2, "a new connection to a server is not checked for the id", "internal/app/store/target.go",
		"		o.OnConnect = t.checkConnection\n", "",
		"e2e.TestGatewayNoticesAnotherStoreAtOnce", false},
	{e2, "a reload is compared only with the previous file", registryDir + "registry.go",
		"return slices.Contains(tolerated, c) }", "return len(tolerated) >= 0 }",
		"registry.TestAReloadRefusesAChangeUnlessItIsConfirmed", false},
	{e2, "a start forgets the routes that it has changed", registryDir + "document.go",
		"!d.lives(e) && len(changes) == 0 &&", "!d.lives(e) &&",
		"registry.TestAStartWarnsOfAChangeUntilItIsConfirmed", false},
	{e3, "a second service shares the inbox", registryDir + "neighbours.go",
		"	case !p.Stores, !slices.Contains(all, p.Prefix()):", "	case len(all) >= 0:",
		"gateway.TestEachServiceGetsOnlyItsOwnEvents", false},
	{e3, "a route without an inbox delivers another service's events", "internal/app/gateway/inboxes.go",
		"w.renewRegistration() == nil && !d.isForeign()", "!d.isForeign()",
		"gateway.TestARouteWithoutAnInboxLeavesThatOfAnotherService", false},
	{e3, "another service's event is signed again", "internal/app/gateway/deliverer.go",
		"		return errors.New(\"the event was verified with the secret of another service\")\n", "		return errors.Join()\n",
		"gateway.TestAnEventOfAnotherServiceIsNotSignedAgain", false},
	{e4, "pass beside scope is ignored", "internal/app/gateway/settings/finish.go",
		" && r.pass && k != passing)", " && false)",
		"settings.TestAMistakeNamesItsLineAndWhatIsRight", false},
	{e7, "a fingerprint loses a private field", "internal/clientkit/digest/lossless.go",
		"(exact || !shown)", "(!exact && !shown)",
		"digest.TestAFingerprintLosesNoField", false},
}
