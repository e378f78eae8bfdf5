package harness

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// PipInstallOf runs the `pip install` of a page in a new venv, and returns its Python. As for the page's reader, no
// version is pinned, so the test runs only at its full size, which blocks no release. The venv also gets
// our library.
func PipInstallOf(t *testing.T, page string) (python string) {
	t.Helper()
	testsize.OnlyLong(t)
	venv, library := t.TempDir(), t.TempDir() // pip builds in the library's folder, so it gets a copy
	WantEqual(t, nil, os.CopyFS(library+"/src", os.DirFS("../clients/python/src")))
	for _, file := range []string{"/pyproject.toml", "/README.md"} {
		Write(t, library+file, Read(t, "../clients/python"+file))
	}
	OutputOf(t, nil, testserver.Need(t, "python3"), "-m", "venv", venv)
	OutputOf(t, nil, "bash", "-ec", `. "$0/bin/activate"; pip install "$1"; `+commandOf(t, page, "pip install"), venv, library)
	return venv + "/bin/python"
}

// NpmInstallOf does the same for a page's `npm install`, without our library, and returns the new project's directory.
func NpmInstallOf(t *testing.T, page string) (project string) {
	t.Helper()
	testsize.OnlyLong(t)
	testserver.Need(t, "npm")
	project = t.TempDir()
	WriteText(t, project+"/package.json", "{}")
	OutputOf(t, []string{"npm_config_audit=false", "npm_config_update_notifier=false"},
		"bash", "-ec", `cd "$0"; `+commandOf(t, page, "npm install"), project)
	return project
}

// commandOf returns the code span with this beginning. page is a path from the repository's root.
func commandOf(t *testing.T, page, beginning string) string {
	t.Helper()
	spans := regexp.MustCompile("`"+beginning+" [^`\n]+`").FindAllString(string(Read(t, "../"+page)), -1)
	if len(spans) != 1 {
		t.Fatalf("%s must have one `%s`, but has %q", page, beginning, spans)
	}
	return strings.Trim(spans[0], "`")
}
