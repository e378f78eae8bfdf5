package lint

// These break the groups in which the gateway's calls share a commit of PostgreSQL.
func init() {
	const grouped = "internal/clientkit/sqlstore/grouped.go"
	mutations = append(mutations, []mutation{
		{0, "a group does not wait for the standby", grouped,
			"true) <> '' AND `", "true) <> '' OR `", "app/store/postgres.TestOnlyWhatTheStandbyHasCounts", false},
		{0, "a claim whose group may have committed counts as not sent", grouped,
			"operation.Marked{Mark: operation.ErrNoReply, Err: err}", "operation.Marked{Mark: err, Err: err}", "app/store/postgres.TestPostgres", false},
	}...)
}
