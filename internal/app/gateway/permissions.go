package gateway

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/pointer"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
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

// CheckPointers returns an error if the store's user may not write the pointers that the routes of c need.
func (g *Gateway) CheckPointers(ctx context.Context, c *settings.Gateway) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a store that is down must not delay the start for long
	defer cancel()
	checked := map[string]bool{}
	for _, r := range c.Routes {
		if r.HasPointers() && r.HasRecords() && !checked[r.Prefix] {
			checked[r.Prefix] = true
			if err := pointer.CheckPermission(ctx, r, g.store); err != nil {
				return operation.Marked{Mark: ErrNoPointers, Err: err}
			}
		}
	}
	return nil
}

// ErrNoPointers is in the error of CheckPointers.
var ErrNoPointers = errors.New("the store's user may not write pointers")
