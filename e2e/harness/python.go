package harness

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// NeedPython returns a Python that has this module. Debian installs modules for the system's
// Python, which may not be the first one on the PATH.
func NeedPython(t *testing.T, module string) string {
	t.Helper()
	for _, python := range []string{"python3", "/usr/bin/python3"} {
		if exec.Command(python, "-c", "import "+module).Run() == nil {
			return python
		}
	}
	testserver.Missing(t, "the Python module "+module)
	return ""
}

// VenvPython returns the Python of the tests in clients/python. Its packages are newer than Debian's.
func VenvPython(t *testing.T) string {
	t.Helper()
	printed, err := installVenv()
	if err != nil {
		t.Fatalf("installing the packages of clients/python: %v", err)
	}
	return strings.TrimSpace(string(printed))
}

var installVenv = sync.OnceValues(func() ([]byte, error) {
	cmd := exec.Command("../clients/python/check.sh", "which")
	cmd.Stderr = os.Stderr
	return cmd.Output()
})
