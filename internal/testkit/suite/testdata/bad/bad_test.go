package bad

import (
	"os"
	"testing"
)

func TestFails(t *testing.T) {
	t.Run("inner", func(t *testing.T) { t.Error("2 payments") })
}

func TestCrashes(t *testing.T) {
	t.Log("last words")
	os.Exit(3)
}
