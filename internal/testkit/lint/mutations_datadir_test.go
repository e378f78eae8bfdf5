package lint

// datadirMutations let a start begin empty beside data, or let a tool disagree with a start.
var datadirMutations = []mutation{
	{9, "a start loads an older copy that was put over the store", "internal/datadir/outdated.go",
		"\tif !found {", "\tif true || !found {",
		"program.TestRepairOfFilesOfDifferentTimes", false},
	{9, "repair says that a lost log had nothing", "internal/tool/repairplan.go",
		"(r.manifest == nil || r.manifest.LogID != 0)", "r.manifest == nil",
		"program.TestRepairDoesNotKnowWhatALostLogHad", false},
	{9, "a start on a backup directory begins an empty store", "internal/datadir/kind.go",
		"\tif isBackup(fsys, dir) {\n\t\treturn Backup,", "\tif false {\n\t\treturn Backup,",
		"program.TestEveryStartRefusesABackup", false},
	{9, "a snapshot with the name of a Redis file is overlooked", "internal/datadir/kind.go",
		", strings.HasPrefix(begins, snapshotHead):", ":",
		"program.TestStartAndToolsAgree", false},
	{9, "without a log, the older snapshot passes for the store", "internal/datadir/load.go",
		"if i == 0 || m.LogID != 0 {", "if i >= 0 {",
		"program.TestStartAndToolsAgree", false},
}
