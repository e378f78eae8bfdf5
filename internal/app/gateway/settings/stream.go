package settings

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

// endPattern also refuses the two mistakes that would show only on the bill: a pattern that no stream matches, and one that
// each stream does.
func endPattern(s string) (*regexp.Regexp, error) {
	pattern, err := regexp.Compile(s)
	if wrong, ok := errors.AsType[*syntax.Error](err); ok {
		return nil, fmt.Errorf("must be a regular expression, but has this fault: %s", wrong.Code)
	}
	switch {
	case err != nil:
		return nil, err
	case pattern.MatchString(""):
		return nil, errors.New("matches an empty line, so it cannot tell the end of a stream")
	case strings.Contains(s, "[DONE]") && !strings.Contains(s, `\[DONE]`) && !strings.Contains(s, `\Q`):
		return nil, errors.New(`has [DONE], which stands for one letter. Write \[DONE\], in single quotes`)
	}
	return pattern, nil
}

// checkStream checks the settings that need stream.
func (r *Route) checkStream(s *section) {
	switch {
	case !r.Stream && r.StreamEnd != nil:
		s.fail("stream-end", "needs stream")
	case !r.Stream && r.StreamIdle > 0:
		s.fail("stream-idle", "needs stream")
	case !r.Stream && r.StreamJoin:
		s.fail("stream-join", "needs stream")
	case r.StreamJoin && !r.StoreBody:
		s.fail("stream-join", "would give a retry the body that store-body: false keeps from it. Remove one of them")
	case r.StreamIdle >= r.MaxWait && r.StreamIdle > 0:
		s.warn("stream-idle", "has no effect, because max-wait ends each stream earlier. Raise max-wait")
	}
}
