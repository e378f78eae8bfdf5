package console

// describePostgres fills the overview for a store in PostgreSQL, whose own tools show its load, its disk and its standbys.
func (o *overview) describePostgres(s sample) {
	var all findings
	all.operations(s)
	all.gateways(s)
	all.warnings(s.Warnings)
	all.sort()
	if len(all) == 0 {
		all.add(good, "All is well.", "PostgreSQL answers, and has no operation that has been open for more than "+span(longOpen)+".")
	}
	o.Health, o.More = all[0], all[1:]
	o.Rooms = []room{{Name: "Table of requests", Amount: size(s.Postgres.TableBytes.Value), Of: "with its indexes", Percent: -1}}
	o.Nodes = []node{{"PostgreSQL", "Serves", "Its own tools show its load, its disk and its standbys.", good}}
	o.Server = "PostgreSQL " + s.Version
}
