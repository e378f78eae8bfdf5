package console

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/store"
)

const (
	followerBehind = 5 * time.Minute // as in the alerts
	backupOld      = 26 * time.Hour  // a daily backup is never that old

	askBackupsEvery = 30 * time.Second
)

// nodeBackups has each node's last answer about its backup, because a node knows only the backups that were made of it.
type nodeBackups struct {
	answers map[string]nodeBackup // by address. An answer stays while its node is down
	asked   time.Time
}

type nodeBackup struct {
	store.Backup
	at time.Time
}

// update asks the nodes if that is due, and gives each group of s the youngest backup of its nodes.
func (b *nodeBackups) update(ctx context.Context, cluster store.Cluster, s *sample) {
	sets := []*sample{s}
	for i := range s.groups {
		sets = append(sets, &s.groups[i].sample)
	}
	var addresses []string
	for _, set := range sets {
		addresses = append(addresses, set.members...)
	}
	if len(addresses) > 0 && s.at.Sub(b.asked) >= askBackupsEvery {
		b.ask(ctx, cluster, addresses, s.at)
	}
	for _, set := range sets {
		b.chooseYoungest(set)
	}
}

func (b *nodeBackups) ask(ctx context.Context, cluster store.Cluster, addresses []string, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, pollEvery) // a hung node must not make the sample stale
	defer cancel()
	backups, errs := make([]store.Backup, len(addresses)), make([]error, len(addresses))
	var all sync.WaitGroup
	for i, address := range addresses {
		all.Go(func() { backups[i], errs[i] = cluster.BackupOf(ctx, address) })
	}
	all.Wait()
	answers := map[string]nodeBackup{}
	for i, address := range addresses {
		if errs[i] == nil {
			answers[address] = nodeBackup{backups[i], now}
		} else if before, ok := b.answers[address]; ok {
			answers[address] = before
		}
	}
	b.answers, b.asked = answers, now
}

func (b *nodeBackups) chooseYoungest(s *sample) {
	s.knowsAllBackups = len(s.members) > 0
	for _, address := range s.members {
		answer, ok := b.answers[address]
		s.knowsAllBackups = s.knowsAllBackups && ok
		answer.AgeSec.Value += int64(s.at.Sub(answer.at).Seconds())
		if answer.AgeSec.Known && (!s.Backup.AgeSec.Known || answer.AgeSec.Value < s.Backup.AgeSec.Value) {
			s.Backup = answer.Backup
		}
	}
}

// backup warns of a backup that somebody believes in, but that is not there.
func (f *findings) backup(s sample) {
	age := time.Duration(s.Backup.AgeSec.Value) * time.Second
	switch {
	case s.Backup.Continuous.Known && !s.Backup.AgeSec.Known:
		f.add(warn, "The backup has never succeeded.", "That is normal until its first generation is complete. If it stays, read the log of `backup --follow`.")
	case s.Backup.Continuous.Value == 1 && age > followerBehind:
		f.add(warn, "The continuous backup is "+span(age)+" behind.", "Check that `backup --follow` runs, and that it reaches its mirror.")
	case age > backupOld && (s.Replication.Nodes == 0 || s.knowsAllBackups): // otherwise an unreachable node may make the backups
		f.add(warn, "The last backup is "+span(age)+" old.", "After a restore, all operations since then can run again. Check that the backups run.")
	}
}

// missingBackup returns a notice if the store, or one of its groups, is known to have no backup. It never becomes the
// headline, because the store works, and its operator may have backups that it cannot know of.
func missingBackup(s sample) (n notice, missing bool) {
	lacks := func(s sample) bool { return !s.Backup.AgeSec.Known && !s.Backup.Continuous.Known } // findings.backup has the rest
	if s.groups != nil {
		missing = slices.ContainsFunc(s.groups, func(g groupSample) bool { return lacks(g.sample) })
	} else {
		missing = lacks(s) && (s.Replication.Nodes == 0 || s.knowsAllBackups)
	}
	return notice{warn, backupAge(s) + ".", "If the data is lost, retries run again, and waiting webhooks are gone. " +
		"Set up `hapax server backup`. The store does not know of backups that you make in another way.", ""}, missing
}

// backupAge is for the foot of the overview.
func backupAge(s sample) string {
	if s.groups != nil {
		return backupAgeOfGroups(s.groups)
	}
	known, age := s.Backup.AgeSec.Known, span(time.Duration(s.Backup.AgeSec.Value)*time.Second)
	switch partial := s.Replication.Nodes > 0 && !s.knowsAllBackups; {
	case !known && partial:
		return ""
	case !known:
		return "No backup is known"
	case partial:
		return "The newest known backup is " + age + " old"
	}
	return "The backup is " + age + " old"
}

func backupAgeOfGroups(groups []groupSample) string {
	var oldestSec, lacking int64
	for _, g := range groups {
		if g.Backup.AgeSec.Known {
			oldestSec = max(oldestSec, g.Backup.AgeSec.Value)
		} else {
			lacking++
		}
	}
	if lacking > 0 {
		return "No backup is known of " + counted(lacking, "group", "groups")
	}
	return "The oldest backup of a group is " + span(time.Duration(oldestSec)*time.Second) + " old"
}
