package datadir

import (
	"fmt"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// IsNew tells whether a start would begin the first store in dir. It would not after a repair, or after a node has
// put its store aside. It returns false if dir cannot be read, which the start reports.
func IsNew(fsys vfs.FS, dir string) bool {
	if found, err := HasStore(fsys, dir); found || err != nil {
		return false
	}
	names, _ := fsys.List(dir) // HasStore has just listed it
	return !slices.ContainsFunc(names, numberedName.MatchString)
}

// CheckNewStore returns an error if a start would begin a store in dir, although the user has probably meant other data.
// It is not for a node, which fetches its data from the others.
func CheckNewStore(fsys vfs.FS, dir string) error {
	if !IsNew(fsys, dir) {
		return nil
	}
	const refusal = "On an empty store, operations would run again. Nothing was changed"
	if other := Overlooked(fsys, dir); other != "" {
		return fmt.Errorf("%s has no store, but %s. %s. To begin a new store, give --dir a new directory", dir, other, refusal)
	}
	if WasBackedUp(fsys, dir) {
		return fmt.Errorf("%s has no store, but the file %s shows that there was one before. %s. To use its backup, %s. To begin a new store, remove that file",
			dir, BackupName, refusal, restoreAdvice("FROM"))
	}
	return nil
}

// WasBackedUp tells whether dir has the notes of a backup. In a directory without a store, they show that it has had one.
func WasBackedUp(fsys vfs.FS, dir string) bool { return head(fsys, path.Join(dir, BackupName)) != "" }

// Overlooked is for a start that has found no keys in dir. It describes data of Hapax that the user may have meant, or
// returns "". That is no reason to refuse an existing store, which may be empty beside its backups.
func Overlooked(fsys vfs.FS, dir string) string {
	if isBackup(fsys, dir) {
		return "it is also a backup directory. To use its data, move " + GenerationsDir + " and " + BackupFilesDir +
			" to a new directory BACKUP, " + restoreAdvice("BACKUP")
	}
	isOwn := func(name string) bool { // also damaged and unfinished ones
		_, _, numbered := ParseSnapshotName(path.Base(name))
		return numbered && path.Dir(name) == SnapshotDir
	}
	if what, do := findStray(fsys, dir, isOwn); what != "" {
		return what + ". To use its data, " + do
	}
	names, _ := fsys.List(dir) // this is only a hint
	for _, name := range slices.DeleteFunc(names, Reserved) {
		inner := path.Join(dir, name)
		if m, _ := ReadManifest(fsys, inner); m != nil {
			return inner + " is a data directory. To use its data, name that directory"
		}
		if isBackup(fsys, inner) {
			return inner + " is a backup directory. To use its data, " + restoreAdvice(inner)
		}
	}
	return ""
}
