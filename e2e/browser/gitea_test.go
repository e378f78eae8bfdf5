package browser

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	withoutKeysPage = "without-keys.md"
	giteaPassword   = "a password"
)

// giteaSettings keep Gitea off the network. It takes its address from each request, so one Gitea serves all subtests.
const giteaSettings = `
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = %s
PUBLIC_URL_DETECTION = auto
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
`

// startGitea runs Gitea with the users ann and bob.
func startGitea(t *testing.T) *harness.WebProgram {
	testserver.Need(t, "git")
	dir, port, program := testserver.SocketDir(t), testserver.FreePort(t), testserver.Need(t, "gitea")
	settings := filepath.Join(dir, "app.ini")
	harness.WriteText(t, settings, fmt.Sprintf(giteaSettings, port))
	command := []string{"env", "HOME=" + dir}
	if os.Geteuid() == 0 { // Gitea does not run as root, and another user cannot reach root's files
		const nobody = "65534"
		harness.OutputOf(t, nil, "cp", program, dir)
		harness.OutputOf(t, nil, "chown", "-R", nobody, dir)
		program = filepath.Join(dir, "gitea")
		command = append(command, testserver.Need(t, "setpriv"), "--reuid", nobody, "--regid", nobody, "--clear-groups")
	}
	gitea := func(args ...string) []string {
		return slices.Concat(command, []string{program, "--work-path", dir, "--config", settings}, args)
	}
	harness.OutputOf(t, nil, gitea("migrate")...)
	for _, user := range []string{"ann", "bob"} {
		harness.OutputOf(t, nil, gitea("admin", "user", "create", "--username", user, "--email", user+"@example.com",
			"--password", giteaPassword, "--must-change-password=false")...)
	}
	return harness.StartWebProgram(t, dir, port, gitea("web")...)
}

// repository is a new repository of ann, and her window.
type repository struct {
	browser
	*balancer
	gitea *harness.WebProgram
	path  string
}

// openRepository puts a gateway with these routes in front of Gitea, unless they are empty.
func openRepository(b browser, gitea *harness.WebProgram, name, routes string) *repository {
	t, front := b.t, gitea
	if routes != "" {
		front = harness.StartGateway(t, "--config", harness.SaveFile(t, "gateway.yaml", strings.ReplaceAll(routes, "http://127.0.0.1:3000", gitea.URL())))
	}
	r := &repository{browser: b, balancer: startBalancer(t, name+".localhost", front.Addr), gitea: gitea, path: "/ann/" + name}
	r.callAPI(http.MethodPost, "/user/repos", fmt.Sprintf(`{"name": %q}`, name))
	r.logIn("ann")
	return r
}

func (r *repository) logIn(user string) {
	r.open(r.url + "/user/login")
	r.write("user_name", user)
	r.write("password", giteaPassword)
	r.follow("form[action$='/user/login'] button")
}

func (r *repository) logOut() {
	r.eval(`window.left = true, document.querySelector("[data-url='/user/logout']").click()`)
	r.until("!window.left")
}

// callAPI asks Gitea itself.
func (r *repository) callAPI(method, path, body string) string {
	r.t.Helper()
	request := http.Request{Header: http.Header{"Content-Type": {"application/json"}}}
	request.SetBasicAuth("ann", giteaPassword)
	answer := harness.Exchange(method, r.gitea.URL()+"/api/v1"+path, body, request.Header)
	if answer.Status/100 != 2 {
		r.t.Fatalf("%s %s: %+v", method, path, answer)
	}
	return answer.Body
}

// count returns how many open issues or milestones have this title.
func (r *repository) count(kind, title string) (n int) {
	r.t.Helper()
	var all []struct{ Title string }
	harness.WantEqual(r.t, nil, json.Unmarshal([]byte(r.callAPI(http.MethodGet, "/repos"+r.path+"/"+kind, "")), &all))
	for _, one := range all {
		if one.Title == title {
			n++
		}
	}
	return n
}

const (
	createIssue     = "#new-issue button.primary"
	createMilestone = "form[action$='/milestones/new'] button.primary"
)

func (r *repository) beginMilestone(title string) {
	r.open(r.url + r.path + "/milestones/new")
	r.write("title", title)
}

func (r *repository) beginIssue(tab browser, title string) {
	tab.open(r.url + r.path + "/issues/new")
	tab.write("title", title)
}

// reloadAfter504 returns the number of milestones, whose form needs no script.
func (r *repository) reloadAfter504() int {
	r.beginMilestone("reloaded")
	r.timeOutNextPost(nil)
	r.follow(createMilestone)
	r.sees("504 Gateway Timeout")
	inBrowser(r.browser, chromedp.Reload())
	r.sees("reloaded")
	return r.count("milestones", "reloaded")
}

// clickAfter504 returns the number of issues, whose form a script sends.
func (r *repository) clickAfter504() int {
	r.beginIssue(r.browser, "clicked")
	r.timeOutNextPost(nil)
	r.click(createIssue)
	r.until(`document.querySelector(".toastify")?.innerText.includes("504")`)
	r.follow(createIssue)
	return r.count("issues", "clicked")
}

func (r *repository) useTwoTabs() int {
	tab := r.window(r.t)
	r.beginIssue(r.browser, "in two tabs")
	r.beginIssue(tab, "in two tabs")
	r.follow(createIssue)
	tab.follow(createIssue)
	tab.sees("in two tabs")
	return r.count("issues", "in two tabs")
}

func (r *repository) wantEachMistakeToCreate(n int) {
	r.t.Helper()
	harness.WantEqual(r.t, n, r.reloadAfter504())
	harness.WantEqual(r.t, n, r.clickAfter504())
	harness.WantEqual(r.t, n, r.useTwoTabs())
}

// correctTheToken returns the number of milestones after a form with a wrong CSRF token, and the same form with the right one.
func (r *repository) correctTheToken() int {
	r.beginMilestone("corrected")
	r.eval(fmt.Sprintf(`document.querySelector(%q).form._csrf.value = "stale"`, createMilestone))
	r.follow(createMilestone)
	r.sees("Invalid CSRF token")
	r.beginMilestone("corrected")
	r.follow(createMilestone)
	return r.count("milestones", "corrected")
}

// closeReopenAndClose returns the number of issues that are still open.
func (r *repository) closeReopenAndClose() int {
	r.beginIssue(r.browser, "toggled")
	r.follow(createIssue)
	for range 3 {
		r.follow("#status-button")
	}
	return r.count("issues", "toggled")
}

func TestGitea(t *testing.T) {
	gitea, window := startGitea(t), sharedBrowser(t)
	example := string(harness.Read(t, "../examples/gitea.yaml"))
	harness.WantEqual(t, true, strings.Contains(example, harness.GuideBlock(t, withoutKeysPage, "yaml", 1)))
	example = strings.ReplaceAll(example, "retention: 1m", "retention: 1h") // the test must not depend on its speed

	t.Run("alone", func(t *testing.T) {
		openRepository(window(t), gitea, "alone", "").wantEachMistakeToCreate(2)
	})
	t.Run("with the example", func(t *testing.T) {
		r := openRepository(window(t), gitea, "example", example)
		r.wantEachMistakeToCreate(1)
		harness.WantEqual(t, 1, r.correctTheToken())
		harness.WantEqual(t, 0, r.closeReopenAndClose())
		r.logOut()
		r.logIn("bob")
		harness.WantEqual(t, 2, r.useTwoTabs()) // one of ann, and one of bob
	})
	t.Run("with a route for all of an issue", func(t *testing.T) {
		r := openRepository(window(t), gitea, "toggles", strings.Replace(example, "/issues/new", "/issues", 1))
		harness.WantEqual(t, 1, r.closeReopenAndClose())
	})
}
