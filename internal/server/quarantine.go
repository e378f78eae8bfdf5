package server

import (
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/base/quarantine"
)

// watchQuarantine logs when a quarantine begins or ends. Startup alone would not do: a node gets both from its leader.
func (s *Server) watchQuarantine() {
	now := s.eng.Store.Quarantined()
	if now == s.cron.quarantined {
		return
	}
	s.cron.quarantined = now
	if now {
		s.instance.Logf(loglevel.Warning, "This store may have lost operations and is in quarantine, so no operation begins. %s", quarantine.Advice)
	} else {
		s.instance.Logf(loglevel.Notice, "The quarantine has ended, so operations can begin")
	}
}
