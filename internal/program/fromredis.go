package program

import (
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/tool"
)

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
			dir, strings.Join(files, ", "), tool.HowToCopy)
	}
}
