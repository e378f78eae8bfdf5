// Package core tests the server, the gateway and their tools as real processes: with signals, crashes, hostile connections,
// broken disks, and the web servers and proxies that stand beside them.
package core

import (
	"os"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
