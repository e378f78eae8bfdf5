package deploy

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// Each command of each block fails once, and then the block runs twice. No server runs here: after each attempt, the files
// must be such that all programs could restart and reach each other.
func TestRunbooksSurviveFailuresAndSecondRuns(t *testing.T) {
	t.Parallel()
	r := rehearsal{newSite(t)}
	first, production := r.machines[0], r.steps[:7]
	r.unpackVersion("old")
	r.rehearse(production...)

	t.Log("the production guide runs again on machines that are in use")
	routes := harness.CreateFile(t, first.root+"/etc/hapax/gateway.yaml", "store-id: OURS\n")
	r.eachBlock(production, func(m *machine, script string) { r.complete(m, script) })
	harness.WantEqual(t, "store-id: OURS\n", string(harness.Read(t, routes)))
	harness.WantEqual(t, 3, strings.Count(string(harness.Read(t, first.root+"/etc/default/hapax-gateway")), ":7379"))

	t.Log("a renewal finds no CA, because the first certificate is self-signed")
	sections := strings.Split(string(harness.Read(t, "../docs/operating/rotation.md")), "\n## ")
	renewal := slices.IndexFunc(sections, func(s string) bool { return strings.HasPrefix(s, "A certificate\n") })
	before := r.holdings(r.archive + "/secrets")
	if _, err := r.paste(first, harness.FencedBlocks(sections[renewal], "sh")[0].Text, ""); err == nil {
		t.Fatal("the renewal succeeds without a CA")
	}
	harness.WantEqual(t, true, r.holdings(r.archive+"/secrets").leaf.Equal(before.leaf))

	for _, m := range r.machines {
		r.complete(m, "echo cluster-secret the-first-secret | tee -a /etc/hapax/hapax.conf")
	}
	r.rehearse(sections...)
	for _, m := range r.machines {
		h := r.holdings(m.root + "/etc/hapax")
		harness.WantEqual(t, false, h.trusts(before) || slices.Contains(h.hashes, before.hashes[0]))
		harness.WantEqual(t, string(harness.Read(t, r.archive+"/secrets/cluster")), strings.Join(slices.Compact(h.clusterSecrets), "")+"\n")
	}

	t.Log("an upgrade keeps the programs for the rollback")
	r.unpackVersion("new")
	r.rehearse(r.steps[7:9]...)
	for _, m := range r.machines {
		harness.WantText(t, "the program after the rollback", string(harness.Read(t, m.root+"/usr/local/bin/hapax")), "# old")
	}
}

// rehearsal runs the blocks of a runbook on the files of a site.
type rehearsal struct{ *site }

// unpackVersion puts small programs into the archive. They run the tools of the server, and ask no cluster.
func (r rehearsal) unpackVersion(version string) {
	script := fmt.Sprintf("#!/bin/sh\n# %s\ntest $1 = cluster || exec %s \"$@\"\n", version, harness.HapaxProgram(r.t))
	for _, name := range []string{"/hapax", "/hapax-server"} {
		harness.WantEqual(r.t, nil, os.WriteFile(r.archive+name, []byte(script), 0o755))
	}
}

func (r rehearsal) eachBlock(sections []string, run func(m *machine, script string)) {
	for _, block := range harness.FencedBlocks(strings.Join(sections, "\n"), "sh") {
		for _, m := range r.machinesOf(block) {
			run(m, block.Text)
		}
	}
}

func (r rehearsal) rehearse(sections ...string) {
	r.eachBlock(sections, func(m *machine, script string) {
		if m != r.machines[0] {
			r.complete(m, script)
			return
		}
		undo := r.snapshot(r.archive, m.root)
		for _, call := range r.complete(m, script) {
			undo()
			r.paste(m, script, call)
			r.wantCompatible("after " + call + " has failed in\n" + script)
			r.complete(m, script)
		}
		r.complete(m, script)
	})
}

// complete runs a script that must succeed, and returns its calls. The directory secrets must then be fit to install.
func (r rehearsal) complete(m *machine, script string) (calls []string) {
	calls, err := r.paste(m, script, "")
	if err != nil {
		r.t.Fatalf("%s%v", script, err)
	}
	r.wantCompatible("after\n"+script, r.archive+"/secrets")
	return calls
}

// faultPrelude has no set -e, like the terminal of an operator. The call FAILING fails, such as sed#2 for the second one
// of sed. openssl then leaves empty files.
const faultPrelude = `call() {
  local earlier count=1
  while read -r earlier; do [[ $earlier == "$1#"* ]] && ((count++)); done < "$CALLS"
  echo "$1#$count" >> "$CALLS"
  if [[ $1#$count == "$FAILING" ]]; then
    for ((; $# > 1; )); do [[ $1 == -out || $1 == -keyout ]] && : > "$2"; shift; done
    return 1
  fi
  case $1 in systemctl | useradd) ;; hapax) [[ $3 == cli ]] || command "$@" ;; *) command "$@" ;; esac
}
for name in cat cp cut grep hapax install mkdir mv openssl sed sha256sum systemctl tee tr useradd ./hapax; do
  eval "$name() { call $name \"\$@\"; }"
done
sudo() { "$@"; }
`

func (r rehearsal) paste(m *machine, script, failing string) (calls []string, err error) {
	list := harness.CreateFile(r.t, m.root+"/calls", "")
	cmd := exec.Command("bash", "-c", faultPrelude+m.local.Replace(script))
	cmd.Dir, cmd.Env = r.archive, harness.CleanEnv(append(m.variables(), "CALLS="+list, "FAILING="+failing)...)
	if out, failed := cmd.CombinedOutput(); failed != nil {
		err = fmt.Errorf("%w: %s", failed, out)
	}
	return strings.Fields(string(harness.Read(r.t, list))), err
}

// snapshot returns a function that puts the files in dirs back as they are now.
func (r rehearsal) snapshot(dirs ...string) (undo func()) {
	each := func(visit func(name string, mode fs.FileMode)) {
		for _, dir := range dirs {
			harness.WantEqual(r.t, nil, filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
				if err == nil && !info.IsDir() {
					visit(name, info.Mode())
				}
				return err
			}))
		}
	}
	var writes []func() error
	each(func(name string, mode fs.FileMode) {
		content := harness.Read(r.t, name)
		writes = append(writes, func() error { return os.WriteFile(name, content, mode) })
	})
	return func() {
		each(func(name string, _ fs.FileMode) { harness.WantEqual(r.t, nil, os.Remove(name)) })
		for _, write := range writes {
			harness.WantEqual(r.t, nil, write())
		}
	}
}

// holdings are the secrets in a directory.
type holdings struct {
	leaf           *x509.Certificate
	authorities    *x509.CertPool
	hashes         []string // of the passwords of the user gateway
	clusterSecrets []string
}

func (r rehearsal) holdings(dir string) (h holdings) {
	pair, err := tls.LoadX509KeyPair(dir+"/tls.crt", dir+"/tls.key")
	if err != nil {
		r.t.Fatalf("%s: %v", dir, err)
	}
	h.leaf, h.authorities = pair.Leaf, x509.NewCertPool()
	h.authorities.AppendCertsFromPEM(harness.Read(r.t, dir+"/tls.crt"))
	user := regexp.MustCompile(`(?m)^user gateway .*`).FindString(string(harness.Read(r.t, dir+"/users.acl")))
	h.hashes = regexp.MustCompile(`[0-9a-f]{64}`).FindAllString(user, -1)
	config, _ := os.ReadFile(dir + "/hapax.conf")
	for _, line := range regexp.MustCompile(`(?m)^cluster-(?:second-)?secret (.*)`).FindAllStringSubmatch(string(config), -1) {
		h.clusterSecrets = append(h.clusterSecrets, line[1])
	}
	return h
}

func (h holdings) trusts(other holdings) bool {
	_, err := other.leaf.Verify(x509.VerifyOptions{Roots: h.authorities, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return err == nil
}

// wantCompatible compares the secrets on the machines, and those in further directories.
func (r rehearsal) wantCompatible(when string, dirs ...string) {
	for _, m := range r.machines {
		dirs = append(dirs, m.root+"/etc/hapax")
	}
	variables, err := os.ReadFile(r.machines[0].root + "/etc/default/hapax-gateway")
	_, password, _ := strings.Cut(strings.TrimSpace(string(variables)), "HAPAX_STORE_PASSWORD=")
	var all []holdings
	for _, dir := range dirs {
		if _, missing := os.Stat(dir + "/users.acl"); missing != nil {
			continue // the production guide has not come so far
		}
		h := r.holdings(dir)
		if all = append(all, h); err == nil && !slices.Contains(h.hashes, fmt.Sprintf("%x", sha256.Sum256([]byte(password)))) {
			r.t.Fatalf("%s refuses the gateway's password %s", dir, when)
		}
	}
	for _, a := range all {
		for _, b := range all {
			shared := slices.ContainsFunc(a.clusterSecrets, func(s string) bool { return slices.Contains(b.clusterSecrets, s) })
			if !a.trusts(b) || slices.Contains(a.clusterSecrets, "") || !shared && a.clusterSecrets != nil && b.clusterSecrets != nil {
				r.t.Fatalf("the nodes do not accept each other %s", when)
			}
		}
	}
}
