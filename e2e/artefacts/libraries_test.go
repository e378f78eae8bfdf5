//go:build artefacts && linux

package artefacts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// newProject returns a directory with these files of the release, and a program of testdata.
func newProject(t *testing.T, program string, patterns ...string) string {
	t.Helper()
	project := download(t, t.TempDir(), patterns...)
	harness.Write(t, filepath.Join(project, program), harness.Read(t, "artefacts/testdata/"+program))
	return project
}

// payTwice runs a program twice against the server of the release. The program prints "charging" when it pays, and
// then its receipt.
func payTwice(t *testing.T, project, command string) {
	t.Helper()
	dir := t.TempDir()
	harness.OutputOf(t, nil, "tar", "-xzf", released(t, nativeArchive)[0], "-C", dir, "--strip-components", "1")
	url := "HAPAX_URL=redis://" + startServer(t, dir+"/hapax-server").Addr
	harness.WantEqual(t, "charging\nreceipt 1", shell(t, project, command, url))
	harness.WantEqual(t, "receipt 1", shell(t, project, command, url))
}

func testCache(t *testing.T) string { return harness.OutputOf(t, nil, "../tools/test-cache.sh") }

func TestWheel(t *testing.T) {
	t.Parallel()
	project := newProject(t, "pay.py", "*.whl")
	shell(t, project, "python3 -m venv venv\n. venv/bin/activate\n"+manual(t, "Python")[0], "PIP_DISABLE_PIP_VERSION_CHECK=1")
	payTwice(t, project, "venv/bin/python -I pay.py")

	// The manual's line for a requirements file must not need PyPI, where hapax is another project.
	version := strings.Split(filepath.Base(released(t, "*.whl")[0]), "-")[1]
	harness.WriteText(t, project+"/requirements.txt", harness.GuideBlock(t, "operating/install.md", "text", 0, "VERSION", version))
	shell(t, project, "venv/bin/pip uninstall --yes hapax; venv/bin/pip install --no-index -r requirements.txt; venv/bin/pip show hapax")
}

func TestNpmArchive(t *testing.T) {
	t.Parallel()
	project := newProject(t, "pay.mjs", "hapaxkv-client-*.tgz")
	harness.WriteText(t, project+"/package.json", "{}")
	shell(t, project, manual(t, "Node")[0], "npm_config_audit=false", "npm_config_update_notifier=false")
	harness.Read(t, project+"/node_modules/@hapaxkv/client/dist/index.d.ts") // the library's own tests build no types
	payTwice(t, project, "node pay.mjs")
}

func TestCrate(t *testing.T) {
	t.Parallel()
	project, readme := download(t, t.TempDir(), "*.crate"), string(harness.Read(t, "../clients/rust/README.md"))
	shell(t, project, "cargo init --name shop --vcs none\n"+manual(t, "Rust")[0]+"cargo add tokio --features macros,rt")
	example := harness.FencedBlocks(readme, "rust,no_run")[0].Text
	harness.WriteText(t, project+"/src/main.rs", strings.Replace(example, `"redis://localhost:6379"`, `std::env::var("HAPAX_URL")?`, 1))
	output := testCache(t) + "/cargo-artefacts" // it keeps the compiled dependencies
	shell(t, project, "cargo build", "CARGO_TARGET_DIR="+output, "CARGO_PROFILE_DEV_DEBUG=false", "CARGO_INCREMENTAL=0")
	payTwice(t, project, output+"/debug/shop")
}

const (
	pomTemplate = `<project><modelVersion>4.0.0</modelVersion>
<groupId>shop</groupId><artifactId>shop</artifactId><version>1</version><dependencies>%s</dependencies></project>`
	dependencyTemplate = "<dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></dependency>"
)

func TestJars(t *testing.T) {
	t.Parallel()
	// The usual repository may have this version from the sources. This one keeps only what others have published.
	repository := testCache(t) + "/maven-artefacts"
	harness.WantEqual(t, nil, os.RemoveAll(repository+"/io/github/hapaxkv"))
	maven := "MAVEN_OPTS=-XX:TieredStopAtLevel=1 -Dmaven.repo.local=" + repository
	shell(t, download(t, t.TempDir(), "*.jar", "*.pom"), manual(t, "Java")[0], maven)

	version := strings.TrimSuffix(strings.TrimPrefix(filepath.Base(released(t, "hapax-client-*.pom")[0]), "hapax-client-"), ".pom")
	ours := func(name string) string { return fmt.Sprintf(dependencyTemplate, "io.github.hapaxkv", name, version) }
	for class, dependencies := range map[string]string{
		"PayWithJedis":  ours("hapax-client") + fmt.Sprintf(dependencyTemplate, "redis.clients", "jedis", "8.0.2"),
		"PayWithSpring": ours("hapax-spring-boot-starter"),
	} {
		t.Run(class, func(t *testing.T) {
			project := newProject(t, class+".java")
			harness.WriteText(t, project+"/pom.xml", fmt.Sprintf(pomTemplate, dependencies))
			shell(t, project, "mvn --batch-mode org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies\n"+
				"javac -cp 'target/dependency/*' -d classes *.java", maven)
			payTwice(t, project, "java -XX:TieredStopAtLevel=1 -cp 'classes:target/dependency/*' shop."+class)
		})
	}
}
