// Package clients tests Hapax with the software of others: client libraries, job queues, redis-cli, gRPC, exporters, and
// the package managers that install it.
package clients

import (
	"os"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
