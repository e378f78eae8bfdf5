package delivery

import (
	"context"
	"iter"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// In a store with several groups, the operations of one inbox are spread over all of them. If each event of a group
// that is down waited for its timeout, such events would soon use up the route's concurrency. So this file is a circuit
// breaker: after a failure, they go back into their queues at once, until the group answers a read again (E6).

const groupIsDown = "the group of the store that has its operation does not answer"

// remoteIDs yields the group and the id of each record that a claim needs outside the group of the inbox source.
func (m *Manager) remoteIDs(source string, c *httpop.Claim) iter.Seq2[string, string] {
	return func(yield func(group, id string) bool) {
		if m.host.GroupOf == nil {
			return
		}
		home := m.host.Store.GroupOfRoute(source)
		for _, id := range []string{c.ID, c.Older.ID} {
			group := m.host.GroupOf(digest.RecordKey(c.Prefix, id))
			if id != "" && group != home && !yield(group, id) {
				return
			}
		}
	}
}

func (m *Manager) needsDownGroup(source string, c *httpop.Claim) bool {
	for group := range m.remoteIDs(source, c) {
		if _, down := m.downGroups.Load(group); down {
			return true
		}
	}
	return false
}

// isolate takes the error of a claim, and reports whether other events may succeed. They will not if the inbox's own
// group has refused the claim, for example because it is full.
func (m *Manager) isolate(source string, c *httpop.Claim, err error) (isolated bool) {
	for group, id := range m.remoteIDs(source, c) {
		isolated = true
		if !isOutage(err) {
			break
		}
		if _, known := m.downGroups.LoadOrStore(group, true); !known {
			go m.awaitGroup(group, c.Operation(id))
		}
	}
	return isolated || operation.KindOf(err) == operation.NoReply
}

func isOutage(err error) bool {
	return err != nil && !concernsRecord(err) && (!leader.Answered(err) || leader.Changes(err) || leader.HasCode(err, "MOVED"))
}

// awaitGroup reads a record until its group answers, or a shutdown begins.
func (m *Manager) awaitGroup(group string, q *operation.Request) {
	defer m.downGroups.Delete(group)
	for tries := 0; ; tries++ {
		ctx, cancel := context.WithTimeout(m.host.Stopping, q.Timeout)
		_, err := q.Store.Look(ctx, q, operation.Attempt{})
		cancel()
		switch {
		case m.host.Stopping.Err() != nil, !isOutage(err) && tries == 0:
			return
		case !isOutage(err):
			m.host.Log.Info("The group of the store answers again, so its events are delivered")
			return
		case tries == 0:
			m.host.Log.Warn("A group of the store does not answer. Events whose operations it has wait, and use up none of retry-for", "reason", err)
		}
		select {
		case <-m.host.Stopping.Done():
		case <-time.After(pollPause):
		}
	}
}
