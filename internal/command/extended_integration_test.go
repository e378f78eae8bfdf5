//go:build integration

package command_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// randomDecimal returns a number in a form that people write, or nearly so.
func randomDecimal(rnd *rand.Rand) string {
	digits := func(most int) string {
		var b strings.Builder
		for range rnd.IntN(most + 1) {
			b.WriteByte(byte('0' + rnd.IntN(10)))
		}
		return b.String()
	}
	s := []string{"", "", "-", "+"}[rnd.IntN(4)] + digits(20)
	if rnd.IntN(4) > 0 {
		s += "." + digits(22)
	}
	switch rnd.IntN(6) {
	case 0:
		s += fmt.Sprintf("e%d", rnd.IntN(60)-30)
	case 1:
		s += fmt.Sprintf("E%+d", rnd.IntN(10000)-5000)
	}
	switch rnd.IntN(30) {
	case 0:
		s = strings.Replace(s, ".", " ", 1)
	case 1:
		s = fmt.Sprintf("0x%x.%xp%d", rnd.Uint64()>>rnd.IntN(64), rnd.Uint64()>>rnd.IntN(64), rnd.IntN(100)-50)
	}
	return s
}

// TestExtendedAgainstRedis adds random numbers here and in redis-server, which uses the
// processor's extended precision.
func TestExtendedAgainstRedis(t *testing.T) {
	t.Parallel()
	if runtime.GOARCH != "amd64" {
		t.Skip("long double is another type on " + runtime.GOARCH)
	}
	ask := commandtest.StartRedis(t)
	rnd := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	for range 4000 {
		a, b := randomDecimal(rnd), randomDecimal(rnd)
		require.Equal(t, "+OK", ask("SET", "k", a))
		want := ask("INCRBYFLOAT", "k", b)
		switch {
		case strings.HasPrefix(want, "-ERR value is not a valid float"):
			want = "not a float"
		case strings.HasPrefix(want, "-ERR increment would produce NaN"):
			want = "not finite"
		}
		require.Equal(t, want, addText(a, b), "%q + %q", a, b)
	}
}
