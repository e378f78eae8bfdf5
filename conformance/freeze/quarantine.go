package main

import (
	"bytes"
	"os"
	"path/filepath"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/testkit/releases"
)

// quarantines stores the directories of releases.Quarantines.
func quarantines(dir string) func(releases.Answers) {
	at := func(name string) string { return filepath.Join(dir, name) }
	serve := func(name string) *redis.Client { return ready(start(freePort(), "--dir", at(name))) }

	check(os.Mkdir(at("repaired"), 0o700))
	rdb, backup := serve("repaired"), filepath.Join(scratch, "before-quarantine")
	check(rdb.Do(ctx, "IDEM", "paid", "BEGIN", "f", "owner", 86_400_000).Err())
	check(rdb.Do(ctx, "IDEM", "paid", "COMPLETE", "f", "owner", "receipt").Err())
	output("backup", at("repaired"), backup)
	const lost = "this record is damaged"
	for _, value := range []string{lost, "this one proves that it was synced", "and so does this one"} {
		check(rdb.Set(ctx, "key", value, 0).Err())
	}
	killServers()
	for _, segment := range must(filepath.Glob(filepath.Join(at("repaired"), "wal", "*.seg"))) {
		check(os.WriteFile(segment, bytes.ReplaceAll(must(os.ReadFile(segment)), []byte(lost), bytes.ToUpper([]byte(lost))), 0o600))
	}
	output("repair", at("repaired"), "--yes")
	check(os.CopyFS(at("in-snapshot"), os.DirFS(at("repaired"))))

	output("restore", backup, "--dir", at("resumed"), "--resume")
	for _, name := range []string{"restored", "in-log", "ended"} {
		output("restore", backup, "--dir", at(name))
	}
	serve("in-log")
	check(serve("in-snapshot").Save(ctx).Err())
	check(releases.EndQuarantine(ctx, serve("ended")))
	killServers()
	return func(a releases.Answers) {
		for _, name := range releases.Quarantines {
			a.AskQuarantine(ctx, serve(name), name)
		}
	}
}
