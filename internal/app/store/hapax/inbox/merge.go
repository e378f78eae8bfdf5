package hapaxinbox

import "context"

var mergeScript = script(true, "queue", "pick", "merge")

// mergeStep is how many events one script moves, while all other calls for the route wait.
const mergeStep = 100

// MergeLanes implements inbox.Store.
func (s *Store) MergeLanes(ctx context.Context, route string) error {
	for {
		if done, err := s.run(ctx, mergeScript, route, mergeStep).Bool(); done || err != nil {
			return err
		}
	}
}
