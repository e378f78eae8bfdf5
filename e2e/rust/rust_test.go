//go:build rust

// Package rust gives servers to the tests of the crate in clients/rust, and uses the crate from another project.
package rust

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	crate = "../clients/rust"
	cargo = "../tools/cargo.sh"
)

var devDependencies = regexp.MustCompile(`\[dev-dependencies\]\n(.+\n)+`)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestCrate(t *testing.T) {
	s := harness.Start(t, t.TempDir(), "--dedup-grace-period", "0")
	t.Log(harness.OutputOf(t, []string{"HAPAX_URL=redis://" + s.Addr},
		cargo, "test", "--locked", "--all-features", "--no-fail-fast", "--manifest-path", crate+"/Cargo.toml"))
}

// publish returns the URL of a repository that has the crate as it is now, in its usual folder.
func publish(t *testing.T) string {
	t.Helper()
	repository := t.TempDir()
	harness.OutputOf(t, nil, "git", "init", repository)
	git := []string{"git", "--git-dir", repository + "/.git", "--work-tree", "..", "-c", "user.name=test", "-c", "user.email=test@localhost"}
	harness.OutputOf(t, nil, append(git, "add", ":/clients/rust")...)
	harness.OutputOf(t, nil, append(git, "commit", "--no-gpg-sign", "--message", "test")...)
	return "file://" + repository
}

// buildProject builds a project with the README's dependencies, and returns the directory of its programs.
func buildProject(t *testing.T, readme string, programs map[string]string) string {
	t.Helper()
	project := t.TempDir()
	if err := os.MkdirAll(project+"/examples", 0o700); err != nil {
		t.Fatal(err)
	}
	for name, source := range programs {
		harness.WriteText(t, project+"/examples/"+name+".rs", source)
	}
	dependencies := strings.Replace(harness.FencedBlocks(readme, "toml")[0].Text, "URL", publish(t), 1)
	// The crate's dev-dependencies turn on the same features as in TestCrate, so that redis and Tokio are compiled once.
	dependencies += devDependencies.FindString(string(harness.Read(t, crate+"/Cargo.toml")))
	harness.WriteText(t, project+"/Cargo.toml", "[package]\nname = \"shop\"\nedition = \"2024\"\n"+dependencies)
	// With the crate's versions, a new release of a dependency cannot fail the test.
	harness.Write(t, project+"/Cargo.lock", harness.Read(t, crate+"/Cargo.lock"))
	harness.OutputOf(t, nil, cargo, "build", "--examples", "--manifest-path", project+"/Cargo.toml")
	return filepath.Join(harness.OutputOf(t, nil, "../tools/test-cache.sh"), "cargo/debug/examples")
}

func TestProjectOutsideTheCheckout(t *testing.T) {
	readme := string(harness.Read(t, crate+"/README.md"))
	programs := buildProject(t, readme, map[string]string{
		"pay":      strings.Replace(harness.FencedBlocks(readme, "rust,no_run")[0].Text, `"redis://localhost:6379"`, `std::env::var("HAPAX_URL")?`, 1),
		"failover": string(harness.Read(t, "rust/testdata/failover.rs")),
		"calls":    string(harness.Read(t, "rust/testdata/calls.rs")),
		"ruvio":    string(harness.Read(t, "rust/testdata/ruvio.rs")),
	})

	for _, action := range []string{"CLAIM", "ACCEPT"} {
		t.Run("the reply to "+action+" is lost", func(t *testing.T) {
			proxy := testserver.StartProxy(t, harness.Start(t, t.TempDir()).Addr)
			lost, env := proxy.LoseReply(action), []string{"HAPAX_URL=redis://" + proxy.Addr}
			harness.WantEqual(t, "charging\nreceipt 1", harness.OutputOf(t, env, programs+"/pay"))
			<-lost
			harness.WantEqual(t, "receipt 1", harness.OutputOf(t, env, programs+"/pay"))
		})
	}
	t.Run("failovers", func(t *testing.T) { runThroughFailovers(t, programs+"/failover") })
	t.Run("groups and TLS", func(t *testing.T) { runOnGroups(t, programs+"/calls") })
	for _, mode := range harness.Modes {
		t.Run("as the shipped user app in mode "+mode, func(t *testing.T) { payAsApp(t, programs, mode) })
	}
}

func payAsApp(t *testing.T, programs, mode string) {
	node, admins := harness.StartForApp(t, mode)
	harness.OutputOf(t, nil, programs+"/ruvio", mode, node.Port, "hapax:{a}ruvio", "hapax:{b}ruvio")
	// The crate redis takes no node for a Sentinel, whatever the user.
	if constructor, ok := map[string]string{"standalone": "open", "cluster": "cluster"}[mode]; ok {
		startCaller(t, programs+"/calls", constructor, "redis://app:secret@"+node.Addr).succeedsIn(inFirstGroup, inSecondGroup)
	}
	for _, admin := range admins {
		admin.Want("[]", "ACL LOG")
	}
}

func runThroughFailovers(t *testing.T, program string) {
	c, log := harness.NewCluster(t, "--cluster-enabled", "yes"), &harness.LogBuffer{}
	cmd := exec.CommandContext(t.Context(), program)
	for _, addr := range c.Addrs() {
		cmd.Args = append(cmd.Args, "redis://"+addr)
	}
	cmd.Stdout, cmd.Stderr = log, os.Stderr
	input, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	goesOn := func(when string) {
		t.Helper()
		for _, client := range []string{"client 0", "client 1"} {
			done := func() int64 { return int64(strings.Count(log.String(), client)) }
			harness.WaitForCount(t, done, done()+20, "no operations of "+client+" succeed "+when)
		}
	}

	goesOn("at first")
	c.Leader().Next().Lead()
	goesOn("after a hand-over")

	leader := c.Leader()
	leader.Kill()
	goesOn("after the leader was killed")
	leader.Launch()
	c.AwaitAll()

	leader = c.Leader()
	leader.Signal(syscall.SIGSTOP)
	goesOn("while the leader hangs")
	leader.Signal(syscall.SIGCONT)
	goesOn("after the old leader woke up")

	input.Close()
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
}
