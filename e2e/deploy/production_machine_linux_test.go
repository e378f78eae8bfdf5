package deploy

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// machine stands in for a host with systemd. It has its own loopback address, and a directory as its root. It runs the
// commands of the installed units, but has no users, sandbox, socket activation or timers.
type machine struct {
	t             *testing.T
	address, root string
	local         *strings.Replacer // turns the paths and addresses of the manual into those of this machine
	units         map[string]*service
}

// service is a running unit.
type service struct {
	*harness.WebProgram
	notified harness.LogBuffer // the messages of sd_notify
	reload   func() error      // runs ExecReload
}

func newMachine(t *testing.T, address string, replacements ...string) *machine {
	m := &machine{t: t, address: address, root: t.TempDir(), units: map[string]*service{}}
	harness.OutputOf(t, nil, "bash", "-c", `cd "$0" && mkdir -p etc/{default,systemd/system} usr/local/bin var/lib && touch variables`, m.root)
	paths := []string{"/etc/", m.root + "/etc/", "/usr/local/", m.root + "/usr/local/", "/var/", m.root + "/var/", "/run/", m.root + "/run/"}
	m.local = strings.NewReplacer(slices.Concat(replacements, paths, []string{" -u hapax", "", " -o hapax", "", " -g hapax", ""})...)
	return m
}

// shellPrelude keeps exported variables for the next script, and passes calls of systemctl to the test.
const shellPrelude = `set -euo pipefail
exec 3>&1 >&2
. "$ROOT/variables"
trap 'export -p | grep " HAPAX_" > "$ROOT/variables" || true' EXIT
sudo() { "$@"; }
useradd() { :; }
systemctl() { echo "$*" >&3; read -r; }
`

func (m *machine) path() string { return "PATH=" + m.root + "/usr/local/bin:" + os.Getenv("PATH") }

// variables are those that the pages tell the operator to set.
func (m *machine) variables() []string {
	return []string{"ADDRESS=" + m.address, "CA=ca-2027", m.path()}
}

// run runs a script of the manual in dir, and returns its output.
func (m *machine) run(dir, script string) string {
	m.t.Helper()
	var output harness.LogBuffer
	cmd := exec.CommandContext(m.t.Context(), "bash", "-c", shellPrelude+m.local.Replace(script))
	cmd.Dir, cmd.Env, cmd.Stderr = dir, harness.CleanEnv(slices.Concat(m.variables(), harness.S3Env, []string{"ROOT=" + m.root})...), &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	calls, err := cmd.StdoutPipe()
	harness.WantEqual(m.t, nil, err)
	done, err := cmd.StdinPipe()
	harness.WantEqual(m.t, nil, err)
	harness.WantEqual(m.t, nil, cmd.Start())
	for lines := bufio.NewScanner(calls); lines.Scan(); {
		words := strings.Fields(lines.Text())
		m.systemctl(words[0], words[1:]...)
		fmt.Fprintln(done)
	}
	err = cmd.Wait()
	m.t.Logf("on %s:\n%s%s", m.address, script, &output)
	if err != nil {
		m.t.Fatal(err)
	}
	return output.String()
}

func (m *machine) systemctl(verb string, args ...string) {
	if slices.Contains(args, "--now") {
		verb = map[string]string{"enable": "start", "disable": "stop"}[verb]
	}
	for _, name := range args {
		if strings.HasPrefix(name, "--") {
			continue
		}
		if filepath.Ext(name) == "" {
			name += ".service"
		}
		unit := m.local.Replace(string(harness.Read(m.t, m.root+"/etc/systemd/system/"+name)))
		running := m.units[name] != nil && !m.units[name].Ended()
		failed := m.units[name] != nil && m.units[name].Ended() && m.units[name].ExitCode() != 0 // systemd keeps restarting it
		if running && slices.Contains([]string{"stop", "restart", "try-restart"}, verb) {
			// On a busy machine, the backup process may give up its last upload. systemctl does not fail then.
			if code := m.units[name].Stop(syscall.SIGTERM); !strings.Contains(m.units[name].Log.String(), "upload was not finished within") {
				harness.WantEqual(m.t, 0, code)
			}
		}
		starts := verb == "start" && !running || verb == "restart" || verb == "try-restart" && (running || failed)
		if starts && filepath.Ext(name) == ".service" {
			m.start(name, unit, !slices.Contains(args, "--no-block"))
		}
	}
}

// start runs a unit. If it blocks, it waits until the program reports that it is ready, or ends with success.
func (m *machine) start(name, unit string, blocks bool) {
	setting := func(key string) (values []string) {
		for _, match := range regexp.MustCompile(`(?m)^`+key+`=-?(.*)`).FindAllStringSubmatch(unit, -1) {
			values = append(values, match[1])
		}
		return values
	}
	dir := m.root + "/var/lib/" + setting("StateDirectory")[0]
	harness.WantEqual(m.t, nil, os.MkdirAll(dir, 0o750))
	for _, runtime := range setting("RuntimeDirectory") {
		harness.WantEqual(m.t, nil, os.MkdirAll(m.root+"/run/"+runtime, 0o755))
	}
	notices, err := net.ListenPacket("unixgram", "@hapax-"+rand.Text())
	harness.WantEqual(m.t, nil, err)
	m.t.Cleanup(func() { notices.Close() })
	p := &service{}
	go io.Copy(&p.notified, notices.(net.Conn))

	variables := setting("Environment")
	for _, file := range setting("EnvironmentFile") {
		if text, err := os.ReadFile(file); err == nil { // the units make these files optional
			variables = append(variables, strings.Split(strings.TrimSpace(string(text)), "\n")...)
		}
	}
	command := append([]string{"env", m.path(), "NOTIFY_SOCKET=" + notices.LocalAddr().String()}, harness.S3Env...)
	values := map[string]string{}
	for _, variable := range variables {
		key, value, _ := strings.Cut(strings.ReplaceAll(variable, `"`, ""), "=")
		command, values[key] = append(command, key+"="+value), value
	}
	expand := func(line string) string { return os.Expand(line, func(key string) string { return values[key] }) }
	p.WebProgram = &harness.WebProgram{
		Server: &harness.Server{T: m.t, Addr: m.address}, Dir: dir, Command: slices.Concat(command, strings.Fields(expand(setting("ExecStart")[0]))),
	}
	p.Launch()
	values["MAINPID"] = fmt.Sprint(p.Cmd.Process.Pid)
	p.reload = func() error { // as in systemd.service(5): the first command that fails ends the reload
		lines := expand(strings.Join(setting("ExecReload"), " && "))
		if out, err := exec.Command("env", slices.Concat(command[1:], []string{"sh", "-c", lines})...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}
	m.units[name] = p
	if len(setting("Type")) == 0 {
		// systemd does not wait for a simple service. Its first line shows that it handles signals.
		harness.WaitFor(m.t, func() bool { return p.Log.String() != "" }, name+" does not start")
		return
	}
	harness.WaitFor(m.t, func() bool { return !blocks || p.Ended() || strings.Contains(p.notified.String(), "READY=1") }, name+" does not start")
	if p.Ended() && p.ExitCode() != 0 {
		m.t.Fatalf("%s has failed", name)
	}
}
