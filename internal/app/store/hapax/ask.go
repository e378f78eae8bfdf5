package hapaxstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// errDenied takes the place of NOPERM if the cluster is known to have several groups.
var errDenied = errors.New("the store has several groups, and its user may not ask about them. Give the user +cluster|groups")

func showsSeveral(ctx context.Context, node *redis.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	ranges, _ := node.Do(ctx, "cluster", "slots").Slice() // that may be denied too
	return len(ranges) > 1
}

// askGroups returns the reply of one node to CLUSTER GROUPS.
func askGroups(ctx context.Context, node leader.Node) (r slotmap.Report, err error) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	cmd := redis.NewStringCmd(ctx, "cluster", "groups")
	err = node.Process(ctx, cmd)
	if leader.HasCode(err, "ERR") && !redis.HasErrorPrefix(err, "max number of clients") {
		return r, fmt.Errorf("%w: %w", store.ErrNoGroups, err)
	} else if err != nil {
		return r, err
	}
	if err := json.Unmarshal([]byte(cmd.Val()), &r); err != nil || r.State == nil {
		return slotmap.Report{}, errors.New("the reply to CLUSTER GROUPS is malformed")
	}
	if err := r.State.Validate(); err != nil {
		return slotmap.Report{}, err
	}
	return r, nil
}

// answer is what askGroups has returned for a client.
type answer struct {
	client *redis.Client
	report slotmap.Report
	err    error
}

// worth orders the answers that are not the wanted one. A refusal says more than a node that is down.
func (a answer) worth() int {
	switch {
	case a.err == nil:
		return 3
	case leader.Answered(a.err):
		return 2
	}
	return 1
}

// first asks the nodes in their order, until one gives a wanted answer. Otherwise it returns the answer that says most.
func first(ctx context.Context, nodes []*redis.Client, wanted func(answer) bool) (best answer) {
	answers, asked := make(chan answer, len(nodes)), 0
	for answered := 0; answered < len(nodes); {
		var next <-chan time.Time
		if asked < len(nodes) {
			go func(node *redis.Client) {
				report, err := askGroups(ctx, node)
				answers <- answer{node, report, err}
			}(nodes[asked])
			asked, next = asked+1, time.After(nextAfter)
		}
		select {
		case <-next:
		case a := <-answers:
			answered++
			if wanted(a) {
				return a
			} else if answered == 1 || a.worth() > best.worth() {
				best = a
			}
		}
	}
	return best
}
