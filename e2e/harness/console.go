package harness

import (
	"bufio"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/internal/app/ops"
)

// RunningConsole is a process of hapax console.
type RunningConsole struct {
	Link, Base string
	cmd        *exec.Cmd
}

func StartConsole(t *testing.T, env []string, args ...string) RunningConsole {
	t.Helper()
	bin, err := ToolsBinary()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(bin, append([]string{"console", "--listen", "127.0.0.1:0"}, args...)...)
	cmd.Env = CleanEnv(env...)
	return StartConsoleWith(t, cmd)
}

// StartConsoleWith starts a command that becomes a console.
func StartConsoleWith(t *testing.T, cmd *exec.Cmd) RunningConsole {
	t.Helper()
	log := &LogBuffer{}
	cmd.Stderr = log
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	c := RunningConsole{cmd: cmd}
	t.Cleanup(func() { _ = c.Stop() })
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatalf("the console prints no link: %v\n%s", err, log)
	}
	c.Link = strings.TrimSpace(line)
	c.Base, _, _ = strings.Cut(c.Link, "/?")
	return c
}

func (c RunningConsole) Stop() error {
	_ = c.cmd.Process.Signal(syscall.SIGTERM)
	return c.cmd.Wait()
}

// Await asks for a page until it has all these texts, and returns it. It follows a search as the page's script does.
func (c RunningConsole) Await(t *testing.T, path string, texts ...string) (page string) {
	t.Helper()
	cookies, _ := cookiejar.New(nil)
	get := func(url string) string {
		response, err := (&http.Client{Jar: cookies}).Get(url)
		WantEqual(t, nil, err)
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body) // a part lacks the texts
		return string(body)
	}
	get(c.Link)
	defer func() {
		if t.Failed() {
			t.Logf("%s:\n%s", path, page)
		}
	}()
	next := path
	WaitFor(t, func() bool {
		page, next = get(c.Base+next), path
		if poll := pollOfPage.FindStringSubmatch(page); poll != nil {
			next = html.UnescapeString(poll[1])
		}
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(page, text) })
	}, "the console does not show "+strings.Join(texts, " and "))
	return page
}

var pollOfPage = regexp.MustCompile(`data-poll="([^"]+)"`)

func (c RunningConsole) PageOf(key string) string {
	return c.Base + "/operations/show?key=" + url.QueryEscape(ops.QuoteKey(key))
}
