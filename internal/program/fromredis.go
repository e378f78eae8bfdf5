package program

import (
	"fmt"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/tool"
)

// howToCopy tells the operator what to do about files that this command cannot read.
const howToCopy = `To copy the keys, see docs/moving-from-redis.md`

// warnOfRedis warns an operator whose data directory has files of Redis or Valkey that
// their keys are not loaded. Once the directory also has a Hapax store, it stops warning.
func warnOfRedis(cfg *config.Config, log *logger) {
	dir := cfg.Text("dir")
	if found, err := datadir.HasStore(vfs.ReadOnly(), dir); found || err != nil {
		return // opening the store will report the error
	}
	files := tool.ForeignIn(vfs.ReadOnly(), dir, cfg.Text("dbfilename"), cfg.Text("appenddirname"), cfg.Text("appendfilename"))
	if len(files) > 0 {
		log.warning("Warning: %s has files of Redis or Valkey: %s. The server does not read them and starts empty. %s",
			dir, strings.Join(files, ", "), howToCopy)
	}
}

// refuseRedis returns an error if a tool is called with a path that holds files of Redis or
// Valkey. Only restore reads such files, and only RDB files.
func refuseRedis(name, path string) error {
	fsys := vfs.ReadOnly()
	if name == restoreTool && tool.IsRDB(fsys, path) {
		return nil
	}
	if what := tool.Foreign(fsys, path); what != "" {
		return fmt.Errorf("%s is %s, which hapax-server %s cannot read. %s", path, what, name, howToCopy)
	}
	found, err := datadir.HasStore(fsys, path)
	if found || err != nil {
		return nil // the tool itself will report the error
	}
	if files := tool.ForeignIn(fsys, path, "dump.rdb", "appendonlydir", "appendonly.aof"); len(files) > 0 {
		return fmt.Errorf("%s is a directory of Redis or Valkey, with %s in it, which hapax-server %s cannot read. %s",
			path, strings.Join(files, ", "), name, howToCopy)
	}
	return nil
}
