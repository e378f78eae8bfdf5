//go:build artefacts && linux

package artefacts

import (
	"encoding/base64"
	"fmt"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// image is a container image that buildah has unpacked in a storage of its own.
type image struct {
	t             *testing.T
	storage, root string
}

// pullImage takes the arguments of `buildah from`.
func pullImage(t *testing.T, env []string, args ...string) *image {
	t.Helper()
	testserver.NeedRoot(t)
	i := &image{t: t, storage: t.TempDir()}
	i.buildah(env, append([]string{"from", "--quiet", "--name", "hapax"}, args...)...)
	i.root = i.buildah(nil, "mount", "hapax")
	return i
}

func (i *image) buildah(env []string, args ...string) string {
	i.t.Helper()
	flags := []string{testserver.Need(i.t, "buildah"), "--storage-driver", "vfs", "--root", i.storage + "/root", "--runroot", i.storage + "/run"}
	return harness.OutputOf(i.t, env, append(flags, args...)...)
}

func (i *image) inspect(field string) string {
	return i.buildah(nil, "inspect", "--format", "{{"+field+"}}", "hapax")
}

func (i *image) label(name string) string {
	return i.inspect(`index .Docker.Config.Labels "org.opencontainers.image.` + name + `"`)
}

// serveAndPay needs no container engine: the image's entry point runs in a chroot, as the image's user.
func (i *image) serveAndPay() {
	inside := []string{"chroot", "--userspec", i.inspect(".Docker.Config.User"), i.root}
	server := startServer(i.t, slices.Concat(inside, []string{i.inspect("index .Docker.Config.Entrypoint 0"), "--dir", "/data"})...)
	payThroughGateway(i.t, server, slices.Concat(inside, []string{"/usr/local/bin/hapax"})...)
}

func TestImages(t *testing.T) {
	t.Parallel()
	released(t, "hapax-image-*-"+runtime.GOARCH+".tar")
	for _, file := range released(t, "hapax-image-*") {
		loaded := pullImage(t, nil, "docker-archive:"+file)
		architecture := loaded.inspect(".Docker.Architecture")
		_, settings := buildOf(t, loaded.root+"/hapax-server")
		harness.WantEqual(t, architecture, settings["GOARCH"])
		harness.WantText(t, "the image's file", file, "-"+architecture+".tar")
		harness.WantText(t, "the label of the source", loaded.label("source"), "://")
		harness.WantEqual(t, releasedVersion(t), loaded.label("version"))
		harness.WantEqual(t, "commit", harness.OutputOf(t, nil, "git", "cat-file", "-t", loaded.label("revision")))
		if architecture == runtime.GOARCH {
			loaded.serveAndPay()
		}
	}
}

const registryConfig = `version: 0.1
log: {level: error, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: %[2]s/blobs}}
auth: {htpasswd: {realm: test, path: %[2]s/users}}
http: {addr: "%[1]s", tls: {certificate: %[2]s/server.crt, key: %[2]s/server.key}}
`

// startRegistry starts a registry with TLS and a password. With env, a client trusts it, and has what `docker login` stores.
func startRegistry(t *testing.T) (addr string, env []string) {
	tls := harness.NewCertificates(t)
	addr = "127.0.0.1:" + tls.TlsPort
	harness.WriteText(t, tls.Path("registry.yaml"), fmt.Sprintf(registryConfig, addr, tls.Certs))
	harness.WriteText(t, tls.Path("users"), "owner:$2b$04$TWRd07zvr.nBtBHLVxuTW.UeBt5sSHXpMItqU4Ew.kn/a.JRFJBrS\n")
	login := base64.StdEncoding.EncodeToString([]byte("owner:secret"))
	harness.WriteText(t, tls.Path("config.json"), fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, addr, login))
	harness.StartWebProgram(t, tls.Certs, tls.TlsPort, testserver.Need(t, "docker-registry"), "serve", "registry.yaml")
	return addr, []string{"SSL_CERT_FILE=" + tls.Path("ca.crt"), "DOCKER_CONFIG=" + tls.Certs}
}

// The workflow reads these lines, and signs the digests.
var pushOutput = regexp.MustCompile(`^image=(.+)\nimage-digest=(sha256:\w{64})\nchart=(.+)\nchart-digest=(sha256:\w{64})$`)

func TestPush(t *testing.T) {
	t.Parallel()
	testserver.NeedRoot(t)
	addr, env := startRegistry(t)
	version := releasedVersion(t)
	push := []string{"make", "--no-print-directory", "-C", "..", "push", "REGISTRY=" + addr + "/Owner", "VERSION=" + version}

	anonymous := exec.Command(push[0], push[1:]...)
	anonymous.Env = append(harness.CleanEnv(env...), "DOCKER_CONFIG="+t.TempDir())
	if output, err := anonymous.Output(); err == nil || len(output) > 0 {
		t.Errorf("without a login, make push must fail and print no digest: %v: %s", err, output)
	}

	output := harness.OutputOf(t, env, push...)
	pushed := pushOutput.FindStringSubmatch(output)
	if pushed == nil {
		t.Fatalf("make push printed: %s", output)
	}
	name, digest, chart, chartDigest := pushed[1], pushed[2], pushed[3], pushed[4]

	for _, file := range released(t, "hapax-image-*") {
		loaded := pullImage(t, nil, "docker-archive:"+file)
		pulled := pullImage(t, env, "--arch", loaded.inspect(".Docker.Architecture"), name+"@"+digest)
		// The id is a hash of the layers and the configuration, which has the health check.
		harness.WantEqual(t, loaded.inspect(".FromImageID"), pulled.inspect(".FromImageID"))
	}
	harness.WantText(t, "helm pull", shell(t, t.TempDir(), "helm pull --devel oci://"+chart+" 2>&1", env...), chartDigest)

	// There is no Docker and no cluster, so the manual's commands only print the image that they want.
	commands := strings.NewReplacer("ghcr.io/OWNER", addr+"/owner", "VERSION", version).Replace(manual(t, "From a registry")[0])
	wanted := shell(t, t.TempDir(), `docker() { echo "$2"; }
		helm() { command helm template "${@:2}" | sed -n 's/^ *image: //p' | sort -u; }
		`+commands, env...)
	tagged := name + ":" + version
	harness.WantEqual(t, tagged+"\n"+tagged, wanted)
	pullImage(t, env, tagged).serveAndPay()
}
