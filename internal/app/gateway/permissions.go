package gateway

import (
	"strings"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// checkPermissions logs the ACL rules without which a route refuses all new operations. The gateway keeps running,
// because its other routes and requests without a key still work, and a new rule applies without a restart.
func (g *generation) checkPermissions() {
	checker, ok := store.As[store.PermissionChecker](g.store)
	if !ok {
		return
	}
	checked := map[store.Use]bool{}
	for _, r := range g.config.Routes {
		rt := g.routes[r]
		use := store.Use{Prefix: r.Prefix, Mode: operation.Mode(r.Mode), Quota: rt.quota != nil}
		if !r.HasRecords() || checked[use] {
			continue
		}
		checked[use] = true
		rules := checker.MissingPermissions(g.stopping, use)
		if len(rules) > 0 {
			g.log.Error("Protected requests get 503, because the store's user lacks a permission. Add these ACL rules, or use the user gateway of deploy/users.acl",
				"rules", strings.Join(rules, " "), "route", rt.name)
		}
	}
}
