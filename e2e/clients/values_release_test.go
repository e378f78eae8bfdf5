package clients

import (
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// With any seed, Go's Run treats values as that of the last release does.
func TestGoStoresValuesAsTheLastReleaseDoes(t *testing.T) {
	t.Parallel()
	files := valuesProgram(t, testsize.Seed(t))
	current, err := harness.BuildProgram("values-of-any-seed", files...)
	if err != nil {
		t.Fatal(err)
	}
	want, got := printedValues(t, harness.ProgramOfRelease(t, harness.LastRelease(t), files...)), printedValues(t, current)
	harness.WantEqual(t, len(want), len(got))
	for i := range want {
		if got[i] != want[i] {
			t.Fatalf("the release:\n%s\nthis tree:\n%s", want[i], got[i])
		}
	}
}
