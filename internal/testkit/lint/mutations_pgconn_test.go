package lint

// These break the gateway's use of PostgreSQL: its commits, its connections and its credentials.
func init() {
	const standby = "app/store/postgres.TestOnlyWhatTheStandbyHasCounts"
	mutations = append(mutations, []mutation{
		{0, "a commit keeps synchronous_commit = local", "internal/sqltable/commit.go",
			"set_config('synchronous_commit', 'on', true)", "'on'", standby, false},
		{0, "a replay does not wait for the standby", "internal/sqltable/commit.go",
			"` FOR KEY SHARE`", "``", standby, false},
		{0, "a cancelled wait for the standby counts as a commit", "internal/app/store/postgres/replies.go",
			"notice[0] = errorResponse", "notice[0] = noticeResponse", standby, false},
		{0, "a slow call on the user's database is not confirmed", "internal/clientkit/sqlstore/commit.go",
			"|| !doubtful() {\n		return nil", "|| true {\n		return nil", standby, false},
		{0, "a serialization failure is not repeated", "internal/sqltable/commit.go",
			"if State(err) != serializationFailure {", "if true {", "app/store/postgres.TestPostgres", false},
		{e6, "half-open connections are tried one by one", "internal/app/store/postgres/pool.go",
			"	p.db.SetMaxIdleConns(0)\n", "", "app/store/postgres.TestPostgres", false},
		{0, "a rotated password is not read", "internal/app/store/postgres/url.go",
			"	c.User, c.Password = now.User, now.Password\n", "", "app/store/postgres.TestPostgresCredentialsAreReadAgain", false},
	}...)
}
