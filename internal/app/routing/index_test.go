package routing

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheIndexFindsExactlyTheRoutesThatShareAURL(t *testing.T) {
	paths := []string{"/"}
	for i := range 13 { // all paths with up to three segments
		for _, segment := range []string{"a", "ab", Parameter} {
			paths = append(paths, path.Join(paths[i], segment))
		}
	}
	var l Layout
	for _, p := range paths {
		l = append(l, Place{Path: p}, Place{Host: "a", Path: p}, Place{Host: "b", Path: p})
	}
	x := l.index()
	for _, p := range l {
		var want []int
		for i, other := range l {
			if _, shared := p.area().meet(other.area()); shared {
				want = append(want, i)
			}
		}
		require.Equal(t, want, x.overlapping(p.area()), p.area())
	}
}
