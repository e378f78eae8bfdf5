package lint

// engineMutations remove a file that must stay, or answer SAVE without its file.
var engineMutations = []mutation{
	{15, "a release ends the holds of others", "internal/datadir/hold.go",
		"return other == added", "return other != nil",
		"datadir.TestFileStaysUntilItsLastHoldEnds", false},
	{9, "a damaged snapshot is collected before it is renamed", "internal/datadir/collect.go",
		" || slices.Contains(d.damaged, name)", "",
		"datadir.TestDamagedSnapshotIsNeverCollected", false},
	{8, "files are collected although nobody knows which manifest applies", "internal/datadir/dir.go",
		"\t\td.Freeze()\n", "",
		"datadir.TestNothingIsCollectedAfterAnUncertainPublish", false},
	{15, "a checkpoint passes for a SAVE that was refused", "internal/engine/snapshotter/requests.go",
		"cmp.Or(s.status.LastSaveErr, ErrNotReady)", "cmp.Or(s.status.LastSaveErr)",
		"engine.TestRefusedSaveIsNotMistakenForTheNextSnapshot", false},
}
