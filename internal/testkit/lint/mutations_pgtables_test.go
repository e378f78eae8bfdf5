package lint

// tableMutations let Hapax start from an empty store, or use the tables of another one (E2).
var tableMutations = []mutation{
	{e2, "an empty HAPAX_STORE selects the default store", "cmd/hapax/store.go",
		`set && blank(url) && f.url == ""`, `set && blank(url) && false && f.url == ""`,
		"cmd/hapax.TestAnEmptyVariableSelectsNoStore", false},
	{e2, "a gateway creates tables that hide the real ones", "internal/app/store/postgres/layout.go",
		"l.requests.Rank > 1 && !l.requests.Writable &&", "l.requests.Rank > 1 &&",
		"app/store/postgres.TestTables", false},
	{e2, "CreateTable hides a table once the user has a schema", "internal/sqltable/dialect.go",
		"(current_schema() <> current_user OR", "(true OR",
		"conformance.TestCreateTableHidesNoTable", false},
	{e2, "a gateway replaces a lost table with an empty one", "internal/app/store/postgres/layout.go",
		"missing, witnesses := t.loss(l)\n", "missing, witnesses := t.loss(l)\n\twitnesses = nil\n",
		"app/store/postgres.TestTables", false},
	{e2, "a gateway creates tables in the old store", "internal/app/store/postgres/store.go",
		"p.use = asOldStore", "p.use = asStore",
		"app/store/postgres.TestTables", false},
	{e2, "an upgrade strands the events of an inbox of version 1", "internal/app/store/postgres/layout.go",
		"if l.notes.Version != 1 ||", "if true ||",
		"app/store/postgres.TestTables", false},
	{e2, "a gateway uses the tables of a later release", "internal/sqltable/locate.go",
		"if l.Version > Version {", "if false {",
		"app/store/postgres.TestTables", false},
	{e2, "the mark of a move expires before an unknown outcome", "internal/clientkit/operation/moving.go",
		"mark.Retention = max(keep, q.Retention)", "mark.Retention = min(keep, q.Retention)",
		"httpidem.TestAMarkOutlastsAnUnknownOutcome", false},
}
