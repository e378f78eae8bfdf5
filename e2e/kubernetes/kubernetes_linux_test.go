//go:build integration

package kubernetes

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// kubernetes is an API server and its controllers, on loopback. They make pods, but run none: see kubelet.
type kubernetes struct {
	url, token string
	client     *http.Client
	env        []string // for helm and kubectl, which must know no other cluster
}

func startKubernetes(t *testing.T) *kubernetes {
	testserver.Need(t, "helm")
	testserver.Need(t, "kubectl")
	controllers := testserver.Need(t, "kube-controller-manager")
	apiServer, etcd := testserver.Need(t, "kube-apiserver"), testserver.Need(t, "etcd")
	dir, etcdPort, port, token := t.TempDir(), testserver.FreePort(t), testserver.FreePort(t), rand.Text()
	etcdURL := "http://127.0.0.1:" + etcdPort
	harness.StartWebProgram(t, dir, etcdPort, etcd, "--unsafe-no-fsync", "--listen-client-urls", etcdURL, "--advertise-client-urls", etcdURL,
		"--listen-peer-urls", "http://127.0.0.1:"+testserver.FreePort(t))

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	harness.CreateFile(t, filepath.Join(dir, "key"), string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})))
	harness.CreateFile(t, filepath.Join(dir, "tokens"), token+",admin,admin,system:masters\n")
	// Warn about each pod that the strictest of Kubernetes' security standards forbids.
	harness.CreateFile(t, filepath.Join(dir, "admission"), `
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: PodSecurity
    configuration: {apiVersion: pod-security.admission.config.k8s.io/v1, kind: PodSecurityConfiguration, defaults: {warn: restricted}}`)
	harness.StartWebProgram(t, dir, port, apiServer, "--etcd-servers", etcdURL, "--cert-dir", dir, "--secure-port", port,
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--token-auth-file=tokens", "--admission-control-config-file=admission",
		"--service-account-issuer=test", "--service-account-key-file=key", "--service-account-signing-key-file=key")
	kubeconfig := harness.CreateFile(t, filepath.Join(dir, "kubeconfig"), fmt.Sprintf(`
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:%s", certificate-authority: apiserver.crt}}]
users: [{name: test, user: {token: %s}}]`, port, token))

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(harness.Read(t, filepath.Join(dir, "apiserver.crt")))
	k := &kubernetes{
		url: "https://127.0.0.1:" + port, token: token,
		client: &http.Client{Timeout: harness.WireTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 16}},
		env:    []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "KUBECONFIG=" + kubeconfig},
	}
	harness.WaitFor(t, func() bool { return k.call(t, http.MethodGet, "/readyz", "", nil) }, "the API server is not ready")
	(&harness.WebProgram{Server: &harness.Server{T: t}, Dir: dir, Command: []string{
		controllers, "--kubeconfig", kubeconfig, "--secure-port=0", "--leader-elect=false", "--kube-api-qps=200", "--kube-api-burst=200",
		"--controllers=statefulset,deployment,replicaset,job,endpointslice,disruption,garbagecollector,serviceaccount,pvc-protection,ttl-after-finished",
	}}).Launch()
	k.must(t, http.MethodPost, "/api/v1/nodes", `{"metadata": {"name": "machine"}}`)
	k.must(t, http.MethodPost, "/apis/storage.k8s.io/v1/storageclasses", `{"provisioner": "example.com/disks", "allowVolumeExpansion": true,
		"metadata": {"name": "disks", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}`)
	return k
}

// call reports whether the API server has accepted a request. Objects come and go, so a refusal is often no fault.
func (k *kubernetes) call(t *testing.T, method, path, body string, reply any) bool {
	t.Helper()
	r, _ := http.NewRequest(method, k.url+path, strings.NewReader(body))
	r.Header = http.Header{"Authorization": {"Bearer " + k.token}, "Content-Type": {"application/json"}}
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	res, err := k.client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	if reply != nil {
		if err := json.Unmarshal(text, reply); err != nil {
			t.Fatal(err)
		}
	}
	return res.StatusCode/100 == 2
}

func (k *kubernetes) must(t *testing.T, method, path, body string) {
	t.Helper()
	if !k.call(t, method, path, body, nil) {
		t.Fatalf("%s %s was refused", method, path)
	}
}
