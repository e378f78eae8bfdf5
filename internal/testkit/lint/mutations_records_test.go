package lint

// These breaks hide changes of records from the audit file, or lose the age or the count of open operations.
func init() {
	mutations = append(mutations, []mutation{
		{13, "records: DEL leaves no note", "internal/shard/write.go",
			"	if tx.witnessed() {\n		tx.testify()\n	}\n	tx.record(op.Delete)", "	tx.record(op.Delete)",
			"command/all.TestChangesOfRecordsAreNoted", false},
		{13, "records: they are changed while the audit file cannot be written", "internal/command/protect.go",
			"	return c.Unaudited\n", "	return nil\n",
			"command/all.TestChangesOfRecordsAreNoted", false},
		{13, "records: an eviction leaves no note", "internal/shard/evict.go",
			"		tx.witness = &evictor\n", "",
			"shard.TestEvictedRecordIsNoted", false},
		{13, "records: the note of an undone write stays", "internal/shard/putall.go",
			"	tx.note.Code = 0\n", "",
			"shard.TestUndoneWriteLeavesNoNote", false},
		{13, "records: check accepts a missing line of DEL", "internal/tool/checkaudit.go",
			"c.r.Log.Node != nil && !c.tellsChanges", "!c.tellsChanges",
			"tool.TestCheckAuditKnowsOtherCommands", false},
		{2, "records: GET resets the age of an operation", "internal/shard/access.go",
			" && !(holdsRecord(e) && tx.ks.isPending(e))", "",
			"shard.TestAgeOfAPendingOperation", false},
		{2, "records: a snapshot forgets when an operation began", "internal/engine/snapshotter/entries.go",
			"	o.TMilli = r.walk.BeganMilli(r.startT)\n", "",
			"server.TestAgeSurvivesASnapshot", false},
		{3, "records: an unknown claim is counted after its deadline", "internal/shard/held.go",
			"ok && deadlineSec <= nowSec {", "ok && deadlineSec == 0 {",
			"shard.TestUnknownClaimsAreCounted", false},
		{3, "records: an edited record is missing among the open ones", "internal/shard/open.go",
			"flags&flagType >= typeRecord", "flags&flagType == typeRecord",
			"shard.TestScanOpenMissesNothing", false},
	}...)
}
