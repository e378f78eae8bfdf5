package shard

import "github.com/hapaxkv/hapax/internal/base/quarantine"

// quarantineMarker is logged and saved as a library, but commands do not see it among the libraries. Its text is valid,
// because v0.14 loads it as an ordinary one.
var quarantineMarker = &Library{Name: quarantine.Marker, Functions: 1, Code: "#!lua name=hapax_quarantine\n" +
	"redis.register_function('hapax_quarantine', function() return 'run hapax ops resume' end)"}

// Quarantined reports whether the store lets no operation begin. Safe from any goroutine.
func (s *Store) Quarantined() bool { return s.libraries.quarantined.Load() }

// Quarantined needs no lock. A write that follows the end of a quarantine also follows it in the log.
func (tx *Tx) Quarantined() bool { return tx.store.Quarantined() }

// SetQuarantined begins or ends the quarantine. The caller holds LockAll.
func (tx *Tx) SetQuarantined(on bool) {
	if on {
		tx.PutLibrary(quarantineMarker)
	} else {
		tx.DeleteLibrary(quarantine.Marker)
	}
}

// saved returns what a snapshot has of the libraries.
func (ls *Libraries) saved() []*Library {
	if ls.quarantined.Load() {
		return append(ls.All(), quarantineMarker)
	}
	return ls.All()
}
