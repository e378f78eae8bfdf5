package gateway

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestGatewayGuides(t *testing.T) {
	t.Parallel()
	t.Run("api", func(t *testing.T) {
		testserver.Need(t, "python3")
		runGuide(t, "protect-an-api.md", "python", "shop.py")
	})
	t.Run("webhooks", func(t *testing.T) {
		testserver.Need(t, "node")
		runGuide(t, "receive-webhooks.md", "js", "orders.js")
	})
}

// clients/js/test/languages.test.mjs runs the tutorial's program for Node.
func TestLibraryTutorial(t *testing.T) {
	t.Parallel()
	dir, store := t.TempDir(), "redis://127.0.0.1:"+harness.Start(t, t.TempDir()).Port
	text := strings.ReplaceAll(readGuide(t, "../docs/start/use-a-library.md"), "redis.Redis()", `redis.Redis.from_url("`+store+`")`)
	for i, program := range []string{"pay.py", "timeout.py"} {
		if err := os.WriteFile(filepath.Join(dir, program), []byte(harness.FencedBlocks(text, "python")[i].Text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	library, err := filepath.Abs("../clients/python/src")
	if err != nil {
		t.Fatal(err)
	}
	prelude := fmt.Sprintf("export HAPAX_STORE=%s PYTHONPATH='%s'; python3() { '%s' \"$@\"; }\n", store, library, harness.VenvPython(t))
	if checked := typeCommands(t, dir, prelude, text, ""); checked != 6 {
		t.Errorf("%d commands were found", checked)
	}
}

func readmeParts(t *testing.T) (firstScreen, rest string) {
	firstScreen, rest, _ = strings.Cut(readGuide(t, "../README.md"), "\n## ")
	return firstScreen, rest
}

func TestFirstScreenOfTheREADME(t *testing.T) {
	t.Parallel()
	text, _ := readmeParts(t)
	asInATerminal := fmt.Sprintf("$ '%s' --no-raw -p %s", testserver.Need(t, "redis-cli"), harness.Start(t, t.TempDir()).Port)
	if checked := typeCommands(t, t.TempDir(), "", strings.ReplaceAll(text, "$ redis-cli", asInATerminal), ""); checked != 3 {
		t.Errorf("%d commands were found", checked)
	}
}

// One shell gets the README's example and the beginning of the webhook tutorial at once, as from a clipboard.
// So nothing but the examples waits for a program to start.
func TestGatewayInTheREADME(t *testing.T) {
	t.Parallel()
	testserver.Need(t, "curl")
	testserver.Need(t, "python3")
	_, text := readmeParts(t)
	dir, script := t.TempDir(), "make() { :; }\n" // bin/hapax is there already
	// On a slow machine, Python may need longer to start than curl's retries last.
	script += `curl() { while ! (: </dev/tcp/127.0.0.1/3000) 2>&- && kill -0 %1; do sleep 0.1; done; command curl "$@"; }` + "\n"
	for _, b := range harness.FencedBlocks(text, "sh") {
		script += b.Text
	}
	tutorial := strings.ReplaceAll(readGuide(t, "../docs/start/receive-webhooks.md"), "8080", "8081")
	startAndSend := strings.SplitAfter(harness.FencedBlocks(tutorial, "console")[0].Text, "\n")[:2]
	script += harness.FencedBlocks(tutorial, "sh")[0].Text + strings.ReplaceAll(strings.Join(startAndSend, ""), "$ ", "")
	ports := strings.NewReplacer("3000", testserver.FreePort(t), "8080", testserver.FreePort(t), "8081", testserver.FreePort(t))
	const service = "examples/shop/shop.py"
	if err := errors.Join(
		os.MkdirAll(filepath.Join(dir, filepath.Dir(service)), 0o700), os.Mkdir(filepath.Join(dir, "bin"), 0o700),
		os.WriteFile(filepath.Join(dir, service), []byte(ports.Replace(readGuide(t, "../"+service))), 0o600),
		os.Symlink(harness.HapaxProgram(t), filepath.Join(dir, "bin/hapax")),
	); err != nil {
		t.Fatal(err)
	}

	var out, log harness.LogBuffer
	shell := exec.Command(testserver.Need(t, "bash"), "-c", ports.Replace(script)+"read; kill %1 %2 %3; wait")
	shell.Dir, shell.Env, shell.Stdout, shell.Stderr = dir, harness.CleanEnv("no_proxy=127.0.0.1"), &out, &log
	keyboard, err := shell.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		keyboard.Close()
		shell.Wait()
		harness.WantNoWatchWarning(t, out.String()+log.String())
		if t.Failed() {
			t.Logf("output:\n%s\nlog:\n%s", out.String(), log.String())
		}
	})
	harness.WaitFor(t, func() bool {
		return strings.Contains(out.String(), "Sent") && strings.Contains(log.String(), `"POST /stripe `)
	}, "the webhook is not delivered")
	// On a slow machine, curl also prints a 503 that it has retried.
	answers := regexp.MustCompile(`time=.*\n`).ReplaceAllString(out.String(), "")
	if !regexp.MustCompile(`payment 1\npayment 1\npayment 2\nSent evt_1 .*: 200 OK\n$`).MatchString(answers) {
		t.Error("the output is not that of the README")
	}
	if errorLine := regexp.MustCompile(`code \d+, message|Traceback|level=ERROR`).FindString(out.String() + log.String()); errorLine != "" {
		t.Errorf("the examples log %q", errorLine)
	}
}

// runGuide saves the program of a guide, and types its commands. Each command knows what the blocks "sh" define.
func runGuide(t *testing.T, page, language, program string) {
	t.Parallel()
	dir, servicePort := t.TempDir(), testserver.FreePort(t)
	text := onFreePorts(t, readGuide(t, filepath.Join("../docs/start", page)), "3000", servicePort)
	if err := os.WriteFile(filepath.Join(dir, program), []byte(harness.FencedBlocks(text, language)[0].Text), 0o600); err != nil {
		t.Fatal(err)
	}
	prelude := ""
	for _, b := range harness.FencedBlocks(text, "sh") {
		prelude += b.Text
	}
	if checked := typeCommands(t, dir, prelude, text, servicePort); checked < 5 {
		t.Errorf("only %d commands were found", checked)
	}
}

func readGuide(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// onFreePorts replaces the ports of the gateways, and the pairs in more.
func onFreePorts(t *testing.T, text string, more ...string) string {
	return strings.NewReplacer(append(more, "8080", testserver.FreePort(t), "8081", testserver.FreePort(t))...).Replace(text)
}

var gatewayPort = regexp.MustCompile(`^hapax gateway --listen 127.0.0.1:(\d+)`)

// typeCommands runs the commands of the blocks "console", and returns how many outputs it has compared. In an output, …
// stands for any text, and spaces for one or more. A command that only looks is repeated, because an inbox delivers in the background.
func typeCommands(t *testing.T, dir, prelude, text, servicePort string) (checked int) {
	testserver.Need(t, "curl")
	bin, err := pacedTools()
	if err != nil {
		t.Fatal(err)
	}
	prelude = "PATH='" + filepath.Dir(bin) + "':$PATH no_proxy=127.0.0.1; export no_proxy\n" + prelude
	for _, b := range harness.FencedBlocks(text, "console") {
		for _, step := range strings.Split("\n"+b.Text, "\n$ ")[1:] {
			command, want, _ := strings.Cut(step, "\n")
			command, background := strings.CutSuffix(command, " &")
			switch gateway := gatewayPort.FindStringSubmatch(command); {
			case strings.HasPrefix(command, "export "):
				prelude += command + "\n"
			case gateway != nil:
				harness.StartWebProgram(t, dir, gateway[1], "sh", "-c", prelude+"exec env '"+pace.New(t).Join().Env()+"' "+command)
			case background:
				harness.StartWebProgram(t, dir, servicePort, "sh", "-c", prelude+"exec "+command)
			default:
				checkGuideStep(t, dir, prelude, command, want)
				checked++
			}
		}
	}
	return checked
}

var onlyLooks, spaces = regexp.MustCompile(`^(hapax inbox (status|list|show)|cat) `), regexp.MustCompile(` +`)

func checkGuideStep(t *testing.T, dir, prelude, command, want string) {
	t.Helper()
	pattern := spaces.ReplaceAllString(strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(want)), "…", ".*"), " +")
	for start := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		cmd := exec.Command("sh", "-c", prelude+command)
		cmd.Dir, cmd.Env = dir, harness.CleanEnv()
		out, err := cmd.CombinedOutput()
		if err == nil && regexp.MustCompile(`(?s)^`+pattern+`\n$`).Match(out) {
			return
		}
		if !onlyLooks.MatchString(command) || time.Since(start) > harness.StartTimeout {
			t.Fatalf("%s: %v\nwant %s\ngot  %s", command, err, want, out)
		}
	}
}

// pacedTools builds hapax with one more file, which puts the gateway's own store on a paced clock. Otherwise the
// store would take a stall for an outage, and its grace period would restart an ended lease.
var pacedTools = sync.OnceValues(func() (string, error) {
	return harness.BuildProgram("paced-tools/hapax", "-overlay=e2e/testdata/paced/overlay.json", "./cmd/hapax")
})
