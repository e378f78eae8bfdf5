package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// startKubernetes starts an API server without nodes, and returns its kubeconfig. It checks and stores objects, but runs no pod.
func startKubernetes(t *testing.T) (kubeconfig string) {
	apiServer, etcd := need(t, "kube-apiserver", requireKubernetes), need(t, "etcd", requireKubernetes)
	dir, etcdPort, port, token := t.TempDir(), testserver.FreePort(t), testserver.FreePort(t), rand.Text()
	etcdURL := "http://127.0.0.1:" + etcdPort
	startWebProgram(t, dir, etcdPort, etcd, "--listen-client-urls", etcdURL, "--advertise-client-urls", etcdURL,
		"--listen-peer-urls", "http://127.0.0.1:"+testserver.FreePort(t))

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	createFile(t, filepath.Join(dir, "key"), string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})))
	createFile(t, filepath.Join(dir, "tokens"), token+",admin,admin,system:masters\n")
	// Warn about each pod that the strictest of Kubernetes' security standards forbids.
	createFile(t, filepath.Join(dir, "admission"), `
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: PodSecurity
    configuration: {apiVersion: pod-security.admission.config.k8s.io/v1, kind: PodSecurityConfiguration, defaults: {warn: restricted}}`)
	startWebProgram(t, dir, port, apiServer, "--etcd-servers", etcdURL, "--cert-dir", dir, "--secure-port", port,
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--token-auth-file=tokens", "--admission-control-config-file=admission",
		"--service-account-issuer=test", "--service-account-key-file=key", "--service-account-signing-key-file=key")
	return createFile(t, filepath.Join(dir, "kubeconfig"), fmt.Sprintf(`
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:%s", certificate-authority: apiserver.crt}}]
users: [{name: test, user: {token: %s}}]`, port, token))
}

func TestKubernetesAcceptsTheChart(t *testing.T) {
	t.Parallel()
	need(t, "helm", requireHelm)
	kubeconfig := startKubernetes(t)
	run := func(program string, args ...string) (string, error) {
		out, err := exec.Command(program, append(args, "--kubeconfig", kubeconfig)...).CombinedOutput()
		return string(out), err
	}
	accepted := func(program string, args ...string) {
		t.Helper()
		if out, err := run(program, args...); err != nil || strings.Contains(strings.ToLower(out), "warning") {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
	kubectl := need(t, "kubectl", requireKubernetes)
	waitFor(t, func() bool {
		_, err := run(kubectl, "get", "--raw", "/readyz", "--cache-dir=")
		return err == nil
	}, "the API server is not ready")

	for values := range chartValues {
		accepted("helm", "install", values, chart, valuesFlag(values))
	}
	for _, name := range []string{"server", "cluster"} {
		accepted(kubectl, "apply", "--cache-dir=", "--dry-run=server", "-k", "../deploy/kubernetes/"+name)
	}
	accepted("helm", "upgrade", "three-nodes", chart, valuesFlag("gateway-three-nodes"))
	for _, release := range []string{"gateway-own", "one-node"} {
		if out, _ := run("helm", "upgrade", release, chart, valuesFlag("gateway-postgres")); !strings.Contains(out, "retries would run again") {
			t.Errorf("%s has left its records behind:\n%s", release, out)
		}
	}
}
