//go:build integration

package outage

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	asGoWorker = "as-go-worker"

	// The test passes these to its copy in the namespace.
	pythonVariable    = "OUTAGE_PYTHON"
	classPathVariable = "OUTAGE_CLASS_PATH"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == asGoWorker {
		goWorker(os.Args[2])
		return
	}
	os.Exit(harness.Main(m))
}

func isInNamespace() bool { return os.Getenv(pythonVariable) != "" }

// runInNamespace builds the libraries, which may download packages. Then it runs the test again in a network namespace
// of its own, where it can drop packets on the loopback interface.
func runInNamespace(t *testing.T) {
	testserver.NeedRoot(t)
	for _, program := range []string{"ip", "nft", "npm", "mvn"} {
		testserver.Need(t, program)
	}
	if _, err := os.Stat("../clients/js/node_modules"); err != nil {
		mustRun(t, "npm", "ci", "--prefix", "../clients/js", "--loglevel=error")
	}
	mustRun(t, "sh", "-c", "cd ../clients/js && node build.mjs --no-types")
	classes := t.TempDir()
	jars := filepath.Join(classes, "jars")
	mustRun(t, "mvn", "-q", "-B", "-f", "../clients/java/pom.xml", "compile", "dependency:build-classpath", "-Dmdep.outputFile="+jars)
	classPath := classes + ":../clients/java/target/classes:" + string(harness.Read(t, jars))
	mustRun(t, "javac", "-proc:none", "-cp", classPath, "-d", classes, "outage/testdata/Worker.java")

	// The situations only wait, so all of them run at once.
	inner := exec.Command(self(t), append(os.Args[1:], "-test.parallel=100")...)
	inner.Dir, inner.Stdout, inner.Stderr = "outage", os.Stdout, os.Stderr
	inner.Env = append(os.Environ(), pythonVariable+"="+harness.VenvPython(t), classPathVariable+"="+classPath)
	inner.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if err := inner.Run(); err != nil {
		t.Fatal(err)
	}
}

// prepareNamespace makes the set of addresses whose packets are dropped. The rule is on the receiving side, so that
// a sender gets no error.
func prepareNamespace(t *testing.T) {
	if links := harness.OutputOf(t, nil, "ip", "-o", "link", "show", "up"); strings.TrimSpace(links) != "" {
		t.Fatalf("this is no new network namespace:\n%s", links)
	}
	mustRun(t, "ip", "link", "set", "lo", "up")
	mustRun(t, "nft", `table ip outage {
		set cut { type ipv4_addr; }
		chain input {
			type filter hook input priority 0
			ip daddr @cut drop
			ip saddr @cut drop
		}
	}`)
}

// route is an address of a store. Each process uses one, so that the test can cut it off.
type route string

func (r route) cut(t *testing.T) {
	mustRun(t, "nft", "add element ip outage cut { "+string(r)+" }")
}

func (r route) restore(t *testing.T) {
	mustRun(t, "nft", "delete element ip outage cut { "+string(r)+" }")
}

func mustRun(t *testing.T, command ...string) {
	t.Helper()
	if output, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command[0], err, output)
	}
}

func self(t *testing.T) string {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return program
}
