package e2e

import (
	"strings"
	"testing"
)

func TestInboxMove(t *testing.T) {
	t.Parallel()
	inboxMoves(t, startPaced(t, t.TempDir()).addr)
}

func inboxMoves(t *testing.T, store string) {
	s := newInboxSceneOn(t, store, "path: /old, webhook: stripe", "path: /new, webhook: stripe, prefix: 'new:'")
	s.send("/old", "--id", "evt_1", "--body", `{"bug":1}`)
	s.reaches(0, 1, 0)
	s.want(0, "Paused", "pause", "/old")
	s.send("/old/a", "--id", "evt_2")
	s.fix()
	s.want(2, "--to-route or --to-url", "move", "evt_1", "--yes")
	s.want(3, "no running gateway has an inbox for this URL", "move", "evt_1", "--to-url", "/none", "--yes")
	s.want(0, `/new/a" of the route "new:/new"`, "move", "--route", "/old", "--to-route", "new:/new", "--dry-run")
	s.want(0, "Moved 2 of 2 events.", "move", "--route", "/old", "--to-route", "new:/new", "--yes")
	s.want(0, "Resumed", "resume", "/old")
	for _, path := range []string{"/old/a", "/new/a"} {
		s.send(path, "--id", "evt_2")
	}
	s.reaches(0, 0, 4)
	s.wantAccepted(2)
	if shown := s.want(0, "Secret:", "show", "evt_2"); !strings.Contains(shown, "POST /new/a") || strings.Contains(shown, "another secret") {
		t.Errorf("show prints %s", shown)
	}
}
