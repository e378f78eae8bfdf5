package lint

const (
	moverDir     = "internal/engine/mover/"
	appenderFile = "internal/engine/resultset/appender.go"
)

// moverMutations break the steps of the mover, and what runs beside it.
var moverMutations = []mutation{
	{15, "mover: a wrong encoder is not noticed", appenderFile,
		" || a.block[i].Ref != f.refs[at] {", " {",
		"engine.TestBatchThatGoesWrongLeavesRecordsInMemory", false},
	{15, "mover: a file keeps the bytes of a failed batch", appenderFile,
		"if f.torn && f.verified.ValueBytes > 0 {", "if f == nil {",
		"engine.TestBatchThatGoesWrongLeavesRecordsInMemory", false},
	{15, "mover: the records of a failed batch stay in memory for ever", moverDir + "batch.go",
		"\t\tm.o.Store.Requeue(takenBytes)\n", "",
		"engine.TestBatchThatGoesWrongLeavesRecordsInMemory", false},
	{15, "mover: a file grows after a checkpoint has named it", "internal/engine/snapshotter/entries.go",
		"err := r.o.Mover.Seal();", "err := error(nil);",
		"engine.TestCheckpointBesideABatch", false},
	{15, "mover: a file is removed while its keys get their references", "internal/engine/assemble.go",
		"ids := set.Unsealed() //", "ids := set.Unsealed()[:0] //",
		"engine.TestCheckpointBesideABatch", false},
	{15, "mover: a plain snapshot has no value for a record that has moved", "internal/engine/snapshotter/entries.go",
		"\t\tr.w.Entry(&e.Op)\n", "",
		"engine.TestPlainSnapshotReadsWhatMovesMeanwhile", false},
	{15, "mover: a purge overlooks the running batch", moverDir + "round.go",
		"err := m.seal(); err != nil { // the running batch", "err := error(nil); err != nil { // the running batch",
		"engine.TestPurgeReachesTheRunningBatch", false},
	{15, "mover: a record moves although its fence is ahead of its shard", "internal/shard/queue.go",
		"x.value, sh.fence);", "x.value, math.MaxInt64);",
		"engine.TestCopiedRecordWaitsForItsFence", false},
	{15, "mover: records go to a file that somebody has removed", moverDir + "batch.go",
		"\tm.files.Begin()\n", "",
		"engine.TestFileIsRemovedWhileItGrows", false},
	{12, "mover: records are forgotten when the queue overflows", "internal/shard/queue.go",
		"\t\tq.keys, q.overflowed = nil, true\n\t\treturn", "\t\tq.keys = nil\n\t\treturn",
		"engine.TestWalkMakesUpForAnOverflow", false},
	{12, "mover: records wait although memory is short", moverDir + "plan.go",
		"most > 0 {", "most < 0 {",
		"engine.TestSlowSaveDoesNotFillTheMemory", false},
	{12, "mover: a node keeps all results of its log in memory", "internal/engine/replica/apply.go",
		"\ta.g.o.Host.Followed(len(entry.GetData()))\n", "",
		"sim.TestNodeMovesRecordsWhileItCatchesUp", false},
}
