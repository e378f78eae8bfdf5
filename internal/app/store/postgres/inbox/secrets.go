package pginbox

import (
	"context"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// During a move away from PostgreSQL, the new store keeps the lists of secrets if it needs them.
var _ inbox.SecretListStore = (*draining)(nil)

func (d *draining) AddSecretList(ctx context.Context, route string, list inbox.SecretList) error {
	if to, ok := d.to.(inbox.SecretListStore); ok {
		return to.AddSecretList(ctx, route, list)
	}
	return nil
}

func (d *draining) SecretLists(ctx context.Context, route string) ([]inbox.SecretList, error) {
	if to, ok := d.to.(inbox.SecretListStore); ok {
		return to.SecretLists(ctx, route)
	}
	return nil, nil
}
