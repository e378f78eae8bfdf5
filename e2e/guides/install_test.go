package guides

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/base/release"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// The instructions for installing run as the pages have them, from a local git URL, and each gives the same version.
func TestInstallFromGit(t *testing.T) {
	t.Parallel()
	testserver.Need(t, "git")
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	// A new repository, because a clone of ours would lack what is not committed yet. Installing needs no tests.
	repository := t.TempDir()
	env := []string{"GIT_CONFIG_GLOBAL=" + os.DevNull, "ROOT=" + root}
	harness.OutputOf(t, env, "bash", "-ec", `cd "$0"; git init -q; git config core.compression 0; git --work-tree="$ROOT" add -A -- ':/' ':/!*_test.go' ':/!*/testdata/*'
		git -c user.name=test -c user.email=test@example.com -c gc.auto=0 commit -qm test`, repository)

	// follow runs the block that has a command in a new directory, and returns what the whole script prints.
	follow := func(t *testing.T, before, page, command, after string) string {
		t.Helper()
		for _, b := range harness.FencedBlocks(string(harness.Read(t, "../"+page)), "sh") {
			if strings.Contains(b.Text, command) {
				script := "set -eo pipefail; mkdir \"$0\"; cd \"$0\"\n" + before + "\n" + strings.ReplaceAll(b.Text, "URL", "file://"+repository) + after
				return harness.OutputOf(t, env, "bash", "-c", script, filepath.Join(t.TempDir(), "shop"))
			}
		}
		t.Fatalf("%s has no block with %s", page, command)
		return ""
	}
	endsWith := func(t *testing.T, out, want string) {
		t.Helper()
		if !strings.HasSuffix("\n"+out, "\n"+want) {
			t.Errorf("the output does not end with\n%s\n\n%s", want, harness.Tail(out, 10))
		}
	}

	t.Run("programs", func(t *testing.T) {
		out := follow(t, `export GOBIN=$PWD/bin CGO_ENABLED=0`, "docs/operating/install.md", "go install",
			`cd "$GOBIN"; ./hapax version; ./hapax server --version | cut -d' ' -f3`)
		endsWith(t, out, "hapax "+release.Version+"\nv="+release.Version)
	})
	t.Run("archive", func(t *testing.T) {
		const page = "operating/install.md"
		unpack := harness.GuideBlock(t, page, "sh", 1, "linux-amd64", runtime.GOOS+"-"+runtime.GOARCH)
		// Through MAKEFLAGS, the make that runs this test would pass on its SYSTEMS and VERSION.
		out := follow(t, "unset MAKEFLAGS VERSION", "docs/"+page, "make archive",
			"cd bin/archive\n"+unpack+"ls hapax-server hapax.conf gateway.yaml users.acl *.service *.timer >/dev/null")
		endsWith(t, out, "hapax "+release.Version)
	})
	t.Run("Go", func(t *testing.T) {
		// With our go.sum, tidy needs no network to check the modules.
		follow(t, `go mod init shop; cp "$ROOT/go.sum" .; echo 'package shop; import _ "github.com/hapaxkv/hapax"' >shop.go`,
			"docs/go.md", "go mod edit", "go build")
	})
	t.Run("Python", func(t *testing.T) {
		out := follow(t, "python3 -m venv venv; . venv/bin/activate", "clients/python/README.md", "pip install",
			`python -c 'import hapax, importlib.metadata as m; print(hapax.__version__, m.version("hapax"))'`)
		endsWith(t, out, release.Version+" "+strings.Replace(release.Version, "-rc.", "rc", 1))
	})
	t.Run("Node", func(t *testing.T) {
		testserver.Need(t, "npm")
		before, load := "echo {} >package.json; export npm_config_audit=false\n", `node -e "require('@hapaxkv/client')"; `
		if !testsize.Long() { // the compiler and its types take 40 s of a processor. The package's own tests build and load an archive
			before, load = before+`npm() { [ "$1" = ci ] || command npm "$@" --ignore-scripts; }`, ""
		}
		out := follow(t, before, "clients/js/README.md", "npm install", load+`node -p "require('./node_modules/@hapaxkv/client/package.json').version"`)
		endsWith(t, out, release.Version)
	})
	t.Run("Helm", func(t *testing.T) {
		testserver.Need(t, "helm")
		// There is no registry and no cluster, so the test compares the image that is pushed with those that the pods want.
		out := follow(t, `git clone -q '`+repository+`' .; touch values.yaml
			docker() { [ "$1" != push ] || echo "image: $2"; }; kubectl() { :; }; helm() { command helm template "${@:2}"; }`,
			"docs/operating/deploy.md", "helm install", "")
		images := regexp.MustCompile(`image: (.*)`).FindAllStringSubmatch(out, -1)
		if len(images) < 2 {
			t.Fatalf("no image is pushed, or no pod has one:\n%s", out)
		}
		for _, image := range images {
			if want := "registry.example.com/hapax:" + release.Version; image[1] != want {
				t.Errorf("the image is %s, want %s", image[1], want)
			}
		}
	})
}
