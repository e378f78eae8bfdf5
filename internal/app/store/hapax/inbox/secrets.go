package hapaxinbox

import (
	"context"
	"encoding/json"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
)

var _ inbox.SecretListStore = (*Store)(nil)

func secretsKeyOf(route string) string { return keyOf(route) + "secrets" }

// AddSecretList implements inbox.SecretListStore.
func (s *Store) AddSecretList(ctx context.Context, route string, list inbox.SecretList) error {
	text, _ := json.Marshal(list) // it has only text
	return s.addToSet(ctx, secretsKeyOf(route), string(text))
}

// SecretLists implements inbox.SecretListStore. It skips a damaged list, which proves nothing.
func (s *Store) SecretLists(ctx context.Context, route string) (lists []inbox.SecretList, err error) {
	var members []string
	err = leader.Follow(ctx, s.rdb, secretsKeyOf(route), func() error {
		members, err = s.rdb.SMembers(ctx, secretsKeyOf(route)).Result()
		return err
	})
	for _, text := range members {
		var list inbox.SecretList
		if json.Unmarshal([]byte(text), &list) == nil {
			lists = append(lists, list)
		}
	}
	return lists, err
}
