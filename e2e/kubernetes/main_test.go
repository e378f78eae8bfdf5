// Package kubernetes tests the Helm chart. With the build tag integration, it also installs the chart in a real API server.
package kubernetes

import (
	"os"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
