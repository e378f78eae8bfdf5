//go:build artefacts && linux

package artefacts

import (
	"bufio"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// privateRoot is a copy of this machine's root directory, without systemd. Its changes are in memory, and end with the test.
type privateRoot struct {
	t     *testing.T
	path  string   // from outside
	enter []string // runs a command in it
}

// The mounts last as long as the shell, which ends with its input.
const mountPrivateRoot = `cd "$0" && mount -t tmpfs tmpfs . && cd "$0" && mkdir changes work root &&
mount -t overlay -o lowerdir=/,upperdir=changes,workdir=work overlay root &&
mount -t tmpfs tmpfs root/run && mount -t proc proc root/proc && mount --rbind /dev root/dev && mkdir root/download &&
exec chroot root sh -c 'cd /download && echo mounted && read -r line'`

func newPrivateRoot(t *testing.T) *privateRoot {
	testserver.NeedRoot(t)
	var complaints harness.LogBuffer
	holder := exec.Command("unshare", "--mount", "--propagation", "private", "sh", "-c", mountPrivateRoot, t.TempDir())
	holder.Stderr = &complaints
	input, err := holder.StdinPipe()
	harness.WantEqual(t, nil, err)
	output, err := holder.StdoutPipe()
	harness.WantEqual(t, nil, err)
	harness.WantEqual(t, nil, holder.Start())
	if !bufio.NewScanner(output).Scan() {
		t.Fatalf("no private root: %v: %s", holder.Wait(), &complaints)
	}
	t.Cleanup(func() {
		input.Close()
		holder.Wait()
	})
	pid := strconv.Itoa(holder.Process.Pid)
	return &privateRoot{t: t, path: "/proc/" + pid + "/root", enter: []string{
		"nsenter", "--target", pid, "--mount", "--root", "--wd", "env", "-i", "PATH=/usr/local/bin:/usr/bin:/usr/sbin",
	}}
}

const withoutSystemd = `sudo() { "$@"; }; systemctl() { :; }
`

func (r *privateRoot) run(script string) string {
	r.t.Helper()
	return harness.OutputOf(r.t, nil, slices.Concat(r.enter, []string{"bash", "-euc", withoutSystemd + script})...)
}

// serveAndPay starts the server as its installed unit says, and pays through the installed gateway.
func (r *privateRoot) serveAndPay(unitPath string) *harness.WebProgram {
	unit := harness.Read(r.t, r.path+unitPath)
	setting := func(name string) string {
		return string(regexp.MustCompile(`(?m)^` + name + `=(.*)`).FindSubmatch(unit)[1])
	}
	user := setting("User")
	r.run("install -d -o " + user + " /var/lib/" + setting("StateDirectory"))
	asUser := slices.Concat(r.enter, []string{"setpriv", "--reuid", user, "--regid", user, "--init-groups"})
	server := startServer(r.t, slices.Concat(asUser, strings.Fields(setting("ExecStart")))...)
	payThroughGateway(r.t, server, slices.Concat(asUser, []string{"hapax"})...)
	return server
}

func TestArchive(t *testing.T) {
	t.Parallel()
	root := newPrivateRoot(t)
	download(t, root.path+"/download", nativeArchive)
	root.run(strings.Join(manual(t, "From an archive"), ""))
	root.serveAndPay("/etc/systemd/system/hapax.service")
}

func TestArchiveForArm64(t *testing.T) {
	t.Parallel()
	archives, _ := filepath.Glob(releaseDir + "/hapax-*-linux-arm64.tar.gz")
	if archives == nil {
		t.Skip("SYSTEMS has left out linux/arm64")
	}
	dir := t.TempDir()
	harness.OutputOf(t, nil, "tar", "-xzf", archives[0], "-C", dir, "--strip-components", "1")
	server := startServer(t, append(harness.OnArm64(t, dir+"/hapax-server"), "--dir", t.TempDir())...)
	payThroughGateway(t, server, harness.OnArm64(t, dir+"/hapax")...)
}

func TestDebianPackage(t *testing.T) {
	t.Parallel()
	root := newPrivateRoot(t)
	download(t, root.path+"/download", "*.deb")
	install, ping, _ := strings.Cut(manual(t, "Debian and Ubuntu")[0], "\n")
	root.run(install)
	server := root.serveAndPay("/usr/lib/systemd/system/hapax.service")
	harness.WantEqual(t, "PONG", root.run(strings.Replace(ping, " cli ", " cli -p "+server.Port+" ", 1)))
	server.Kill()

	const leftovers = "for file in /usr/bin/hapax /etc/hapax/hapax.conf /var/lib/hapax/MANIFEST; do [ ! -e $file ] || echo $file; done"
	root.run("apt remove --yes hapax")
	harness.WantEqual(t, "/etc/hapax/hapax.conf\n/var/lib/hapax/MANIFEST", root.run(leftovers))
	root.run("apt purge --yes hapax")
	harness.WantEqual(t, "", root.run(leftovers))
}
