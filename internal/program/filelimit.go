package program

import (
	"fmt"
	"math"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/transport"
)

// Besides its clients, the server needs fixedFiles for listeners and the log. Result files and the first loop get an
// eighth of the limit, up to mostDataFiles. Without their share, a server with many clients could not read its results.
const (
	fixedFiles    = 32
	mostDataFiles = 256
)

func dataFiles(limit int64) int64 { return min(limit/8, mostDataFiles) }

// ownFiles returns fixedFiles, and the files of each further event loop.
func ownFiles(cfg *config.Config) int64 {
	return fixedFiles + max(eventLoops(cfg)-1, 0)*transport.LoopFiles
}

// mostFreeingFiles returns how many removed files free-files-slowly wants to keep open. One checkpoint of a large store
// replaces hundreds of segments.
func mostFreeingFiles(cfg *config.Config, limit int64) int64 {
	if !cfg.Bool("free-files-slowly") {
		return 0
	}
	return min(limit/8, 1024)
}

// freeingFiles returns how many of these files the limit allows beside maxclients.
func freeingFiles(cfg *config.Config, limit int64) int64 {
	spare := limit - ownFiles(cfg) - dataFiles(limit) - cfg.Int("maxclients")*filesPerClient(cfg)
	return min(mostFreeingFiles(cfg, limit), max(spare, 0))
}

// readableFiles returns how many result files may be open for reading. A checkpoint and the first loop need the rest.
func readableFiles() int { return max(int(dataFiles(fileLimit())/2), 1) }

// fileLimit returns the limit of open files. If the system does not tell, it assumes that there are enough.
func fileLimit() int64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt64
	}
	return int64(min(limit.Cur, math.MaxInt64))
}

// limitClients raises the limit of open files for maxclients. If the system does not allow
// it, it lowers maxclients and warns, as Redis does.
func limitClients(cfg *config.Config, log *logger) (*config.Config, error) {
	wanted := cfg.Int("maxclients")
	granted, needed, limit := grantClients(cfg)
	if granted >= wanted {
		return cfg, nil
	}
	if granted < 1 {
		return nil, fmt.Errorf("the limit of open files (ulimit -n) is too low to accept clients: raise it to %d or more", 2*ownFiles(cfg))
	}
	log.warning("You requested maxclients of %d requiring at least %d max file descriptors.", wanted, needed)
	log.warning("Current maximum open files is %d. maxclients has been reduced to %d to compensate for low ulimit. If you need higher maxclients increase 'ulimit -n'.", limit, granted)
	return cfg.With("maxclients", strconv.FormatInt(granted, 10)), nil
}

// grantClients requests the open files that maxclients needs, and returns for how many clients the limit is enough.
func grantClients(cfg *config.Config) (clients, needed, limit int64) {
	needed = cfg.Int("maxclients")*filesPerClient(cfg) + ownFiles(cfg) + mostDataFiles + mostFreeingFiles(cfg, math.MaxInt64)
	limit = raiseFileLimit(uint64(needed))
	return clientsWithin(cfg, limit), needed, limit
}

// clientsWithin returns for how many clients a limit of open files is enough. A default must turn no client away, so
// free-files-slowly gets its files first only if the configuration names it.
func clientsWithin(cfg *config.Config, limit int64) int64 {
	files := limit - ownFiles(cfg) - dataFiles(limit)
	if cfg.IsSet("free-files-slowly") {
		files -= mostFreeingFiles(cfg, limit)
	}
	return files / filesPerClient(cfg)
}

// filesPerClient returns how many open files a client can need. A node that passes one on to the leader has two
// sockets for it. With tls-cluster, the leader has three.
func filesPerClient(cfg *config.Config) int64 {
	switch {
	case len(cfg.ClusterNodes()) == 0 || !hasLeaderPort(cfg):
		return 1
	case cfg.Bool("tls-cluster"):
		return 3
	}
	return 2
}

// raiseFileLimit requests so many open files, and returns how many the system allows. If it does not tell its
// limit, it assumes that there are enough: otherwise accept will fail and say so.
func raiseFileLimit(needed uint64) (allowed int64) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return int64(needed)
	}
	if limit.Cur < needed {
		more := unix.Rlimit{Cur: needed, Max: max(limit.Max, needed)}
		if unix.Setrlimit(unix.RLIMIT_NOFILE, &more) != nil {
			// Without the right to raise the hard limit, use all of it.
			more = unix.Rlimit{Cur: min(needed, limit.Max), Max: limit.Max}
			if unix.Setrlimit(unix.RLIMIT_NOFILE, &more) != nil {
				more = limit
			}
		}
		limit = more
	}
	return int64(min(limit.Cur, math.MaxInt64))
}
