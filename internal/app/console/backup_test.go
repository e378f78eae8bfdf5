package console

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// backedUp has the fields of each node's INFO, by address. Other nodes do not answer.
type backedUp struct {
	store.Cluster
	infos map[string]string
}

func (c backedUp) BackupOf(_ context.Context, address string) (store.Backup, error) {
	info, up := c.infos[address]
	if !up {
		return store.Backup{}, errors.New("connection refused")
	}
	return watched(info)[0].Backup, nil
}

func TestAClusterHasTheYoungestBackupOfItsNodes(t *testing.T) {
	const old, young = "backup_age_sec:172800", "backup_age_sec:180"
	var backups nodeBackups
	look := func(hour int64, infos map[string]string) (text string) {
		s := watched("cluster_nodes:3 " + infos["a"])[0]
		s.at, s.members = time.Unix(hour*3600, 0), []string{"a", "b", "c"}
		backups.update(t.Context(), backedUp{infos: infos}, &s)
		var all findings
		all.backup(s)
		for _, f := range all {
			text += f.Title + " "
		}
		return text + backupAge(s)
	}
	require.Equal(t, "The newest known backup is 2 days old", look(0, map[string]string{"a": old, "b": ""}))
	require.Equal(t, "No backup is known", look(1, map[string]string{"a": "", "b": "", "c": ""}))
	require.Equal(t, "The last backup is 2 days old. The backup is 2 days old", look(2, map[string]string{"a": "", "b": old, "c": ""}))
	require.Equal(t, "The backup is 3 min old", look(3, map[string]string{"a": old, "b": old, "c": young}))
	require.Equal(t, "The last backup is 3 days old. The backup is 3 days old", look(75, map[string]string{"a": "", "b": ""}), "c is down")
}

func TestEachGroupHasABackupOfItsOwn(t *testing.T) {
	for follower, want := range map[string]string{
		"backup_age_sec:180": "The oldest backup of a group is 3 min old",
		"":                   "No backup is known of 1 group",
	} {
		s := twoGroups(0, "backup_age_sec:60", "", func(_, b *store.GroupStatus) {
			b.Nodes = append(b.Nodes, slotmap.Node{ID: 7, Host: "b", Port: 2})
		})
		new(nodeBackups).update(t.Context(), backedUp{infos: map[string]string{"b:2": follower}}, &s)
		require.Equal(t, want, backupAge(s))
	}
}

func TestAMissingBackupGetsANotice(t *testing.T) {
	for info, want := range map[string]bool{
		"": true, "backup_age_sec:180": false,
		"backup_continuous:1": false, // it has a notice of its own
		"cluster_nodes:3":     false, // a node that has not answered may have one
	} {
		_, missing := missingBackup(watched(info)[0])
		require.Equal(t, want, missing, info)
	}
	for second, want := range map[string]bool{"": true, "backup_age_sec:180": false} {
		n, missing := missingBackup(twoGroups(0, "backup_age_sec:60", second, func(_, _ *store.GroupStatus) {}))
		require.Equal(t, want, missing, second)
		require.Equal(t, want, n.Title == "No backup is known of 1 group.")
	}
}
