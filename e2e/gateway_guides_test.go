package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestGatewayGuides(t *testing.T) {
	t.Parallel()
	t.Run("api", func(t *testing.T) {
		need(t, "python3", requirePython)
		runGuide(t, "gateway-api.md", "python", "shop.py")
	})
	t.Run("webhooks", func(t *testing.T) {
		need(t, "node", requireNode)
		runGuide(t, "gateway-webhooks.md", "js", "orders.js")
	})
}

// runGuide saves the program of a guide, and runs the commands of its blocks "console" on free ports.
// Each command knows what the blocks "sh" define. In the output, … stands for any text,
// and spaces for one or more. A command that only looks is repeated, because an inbox delivers in the background.
func runGuide(t *testing.T, page, language, program string) {
	t.Parallel()
	need(t, "curl", requireNode)
	raw, err := os.ReadFile(filepath.Join("../docs/guides", page))
	if err != nil {
		t.Fatal(err)
	}
	bin, err := pacedTools()
	if err != nil {
		t.Fatal(err)
	}
	dir, prelude := t.TempDir(), "PATH='"+filepath.Dir(bin)+"':$PATH no_proxy=127.0.0.1; export no_proxy\n"
	ports := []string{testserver.FreePort(t), testserver.FreePort(t)} // of the service, and of the gateway
	text := strings.NewReplacer("3000", ports[0], "8080", ports[1]).Replace(string(raw))
	if err := os.WriteFile(filepath.Join(dir, program), []byte(fencedBlocks(text, language)[0].text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, b := range fencedBlocks(text, "sh") {
		prelude += b.text
	}
	checked := 0
	for _, b := range fencedBlocks(text, "console") {
		for _, step := range strings.Split("\n"+b.text, "\n$ ")[1:] {
			command, want, _ := strings.Cut(step, "\n")
			if command, background := strings.CutSuffix(command, " &"); background {
				port := ports[0]
				if strings.HasPrefix(command, "hapax gateway") {
					command, port = "env '"+pace.New(t).Join().Env()+"' "+command, ports[1]
				}
				startWebProgram(t, dir, port, "sh", "-c", prelude+"exec "+command)
				continue
			}
			checkGuideStep(t, dir, prelude, command, want)
			checked++
		}
	}
	if checked < 5 {
		t.Errorf("only %d commands were found", checked)
	}
}

var onlyLooks, spaces = regexp.MustCompile(`^(hapax inbox (status|list|show)|cat) `), regexp.MustCompile(` +`)

func checkGuideStep(t *testing.T, dir, prelude, command, want string) {
	t.Helper()
	pattern := spaces.ReplaceAllString(strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(want)), "…", ".*"), " +")
	for start := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		cmd := exec.Command("sh", "-c", prelude+command)
		cmd.Dir, cmd.Env = dir, cleanEnv()
		out, err := cmd.CombinedOutput()
		if err == nil && regexp.MustCompile(`(?s)^`+pattern+`\n$`).Match(out) {
			return
		}
		if !onlyLooks.MatchString(command) || time.Since(start) > startTimeout {
			t.Fatalf("%s: %v\nwant %s\ngot  %s", command, err, want, out)
		}
	}
}

// pacedTools builds hapax with one more file, which puts the gateway's own store on a paced clock. Otherwise the
// store would take a stall for an outage, and its grace period would restart an ended lease.
var pacedTools = sync.OnceValues(func() (string, error) {
	return buildProgram("paced-tools/hapax", "-overlay=e2e/testdata/paced/overlay.json", "./cmd/hapax")
})
