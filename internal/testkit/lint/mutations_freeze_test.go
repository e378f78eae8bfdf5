package lint

// upgradeMutations lose what a release has stored, or what an operator has set or written.
var upgradeMutations = []mutation{
	{0, "the inbox looks for a release's events under other keys", "internal/app/store/hapax/inbox/store.go",
		`const KeyPrefix = "hapax-inbox:"`, `const KeyPrefix = "hapax-inbox2:"`,
		"e2e/core.TestInboxOfAReleaseOnAServer", false},
	{0, "a release's notes in PostgreSQL have other names", "internal/clientkit/sqlstore/notes.go",
		"sha256.Sum256([]byte(key))", `sha256.Sum256([]byte(key + "2"))`,
		"e2e/core.TestInboxOfAReleaseOnPostgres", false},
	{0, "the retention shortens an unknown outcome", "internal/clientkit/operation/terms.go",
		"cmp.Or(t.UnknownRetention, MaxRetention)", "cmp.Or(t.UnknownRetention, t.Retention, MaxRetention)",
		"httpidem.TestUnknownOutcomesOutlastFinishedOnes", false},
	{0, "a route's retention shortens an unknown outcome", "internal/app/gateway/settings/outcomes.go",
		"cmp.Or(r.UnknownRetention, 30*day)", "cmp.Or(r.UnknownRetention, r.Retention)",
		"settings.TestOnlyUnknownRetentionShortensAnUnknownOutcome", false},
	{0, "a misspelt column of a file of decisions is ignored", "internal/app/ops/csv.go",
		`case meant != "":`, `case meant == "?":`,
		"ops.TestAFileMayHaveColumnsOfItsOwn", false},
	{0, "a tracestate goes on with another trace", "internal/app/gateway/tracecontext.go",
		"h.Del(name)", "h.Get(name)",
		"gateway.TestTraceContextReachesTheService", false},
}
