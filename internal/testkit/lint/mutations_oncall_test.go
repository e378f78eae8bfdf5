package lint

// oncallMutations mislead the operator of an inbox, or let strangers fill the store.
var oncallMutations = []mutation{
	{3, "a drop takes an event whose delivery the operator has not seen", "internal/app/inbox/rules.go",
		"return a == Drop && seen == Running }", "return a == Drop }",
		"inboxops.TestARouteIsGreenOnlyWhileNothingNeedsAPerson", false},
	{3, "one tenant's event hides that another's are refused", "internal/app/inboxops/intake.go",
		"if strings.HasSuffix(refusal.Reason, webhook.ErrUnsigned.Error()) {", "if webhook.ErrUnsigned != nil {",
		"inboxops.TestOnlyAnEventOfTheSamePathSettlesASignedRefusal", false},
	{3, "the reasons of refused webhooks grow without a limit", "internal/app/inbox/intakelog/log.go",
		"		return sameCode >= maxReasonsPerCode\n", "		return sameCode < 0\n",
		"intakelog.TestAFloodStaysSmallAndHidesNoOtherReason", false},
}
