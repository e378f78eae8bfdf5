// Package browser tests the console and the gateway in Chromium.
package browser

import (
	"os"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
