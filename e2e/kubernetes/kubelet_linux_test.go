//go:build integration

package kubernetes

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// kubelet runs the pods of one namespace as processes, and reports what their probes answer. The release is named hapax.
// Each pod has a loopback address of its own, and each volume is a directory. Nothing happens between two calls of sync.
type kubelet struct {
	*kubernetes
	t              *testing.T
	namespace, dir string

	ports   map[string]string // for those of the chart
	hosts   []string          // the index gives the address
	pods    map[string]*pod   // by name
	broken  map[string]bool   // the machines of these pods are down
	patient bool              // a pod stays ready while it runs, as failureThreshold lets it during an election
	stopped func(*pod)        // is called before SIGTERM
}

// podObject is a pod as the API server has it.
type podObject struct {
	Metadata struct{ Name, UID, DeletionTimestamp string }
	Spec     struct {
		NodeName, RestartPolicy    string
		InitContainers, Containers []containerObject
		Volumes                    []struct {
			Name                  string
			ConfigMap             struct{ Name string }
			Secret                struct{ SecretName string }
			PersistentVolumeClaim struct{ ClaimName string }
		}
	}
}

type containerObject struct {
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   struct{ SecretKeyRef, ConfigMapKeyRef keyRef }
	}
	VolumeMounts   []struct{ Name, MountPath string }
	Ports          []namedPort
	ReadinessProbe httpAction
	Lifecycle      struct{ PreStop httpAction }
}

type keyRef struct {
	Name, Key string
	Optional  bool
}

type namedPort struct {
	Name          string
	ContainerPort int
}

type httpAction struct{ HTTPGet struct{ Path, Port string } }

type pod struct {
	podObject
	started  int             // containers, including the init containers
	process  *harness.Server // of the last of them. It is not restarted
	second   *harness.Server // of the container beside the main one, if there is one
	reported string
	ready    bool
	hookDone chan struct{} // not nil from the start of preStop
	signaled bool
}

func (p *pod) runs() bool { return p.started > len(p.Spec.InitContainers) && !p.process.Ended() }

func newKubelet(t *testing.T, cluster *kubernetes, namespace string) *kubelet {
	k := &kubelet{
		kubernetes: cluster, t: t, namespace: namespace, dir: t.TempDir(),
		ports: map[string]string{}, pods: map[string]*pod{}, broken: map[string]bool{}, stopped: func(*pod) {},
	}
	for _, port := range []string{"6379", "16379", "6380", "9121", "8080", "9090"} {
		k.ports[port] = testserver.FreePort(t)
	}
	k.must(t, http.MethodPost, "/api/v1/namespaces", fmt.Sprintf(`{"metadata": {"name": %q}}`, namespace))
	k.must(t, http.MethodPost, k.path("secrets"), `{"metadata": {"name": "hapax"}, "stringData": {"password": "secret", "cluster-secret": "another"}}`)
	return k
}

func (k *kubelet) path(object string) string {
	return "/api/v1/namespaces/" + k.namespace + "/" + object
}

func (k *kubelet) host(pod string) string {
	if !slices.Contains(k.hosts, pod) {
		k.hosts = append(k.hosts, pod)
	}
	return fmt.Sprint("127.0.1.", slices.Index(k.hosts, pod)+1)
}

func (k *kubelet) address(pod, port string) string { return k.host(pod) + ":" + k.ports[port] }

// until plays the kubelet until something has happened.
func (k *kubelet) until(complaint string, happened func() bool) {
	k.t.Helper()
	harness.WaitFor(k.t, func() bool {
		time.Sleep(100 * time.Millisecond) // spares the API server
		k.sync()
		return happened()
	}, complaint)
}

func (k *kubelet) sync() {
	var list struct{ Items []podObject }
	k.call(k.t, http.MethodGet, k.path("pods"), "", &list)
	for _, object := range list.Items {
		name := object.Metadata.Name
		if p := k.pods[name]; p == nil || p.Metadata.UID != object.Metadata.UID {
			k.pods[name] = new(pod)
		}
		p := k.pods[name]
		p.podObject = object
		switch {
		case p.Spec.NodeName == "":
			k.call(k.t, http.MethodPost, k.path("pods/"+name+"/binding"), fmt.Sprintf(`{"metadata": {"name": %q}, "target": {"name": "machine"}}`, name), nil)
		case p.Metadata.DeletionTimestamp != "":
			k.stop(p)
		case k.broken[name]:
			if p.process != nil {
				p.process.Kill()
			}
			p.started, p.process = 0, nil
			k.report(p)
		default:
			k.startNext(p)
			k.report(p)
		}
	}
}

func (k *kubelet) startNext(p *pod) {
	if p.runs() && len(p.Spec.Containers) > 1 && p.second == nil {
		p.second = k.start(p, p.Spec.Containers[1])
	}
	all := slices.Concat(p.Spec.InitContainers, p.Spec.Containers[:1])
	if p.started == len(all) || p.process != nil && (!p.process.Ended() || p.process.ExitCode() != 0) {
		return
	}
	if process := k.start(p, all[p.started]); process != nil {
		p.process = process
		p.started++
	}
}

// start returns nil while a key or a volume is missing.
func (k *kubelet) start(p *pod, c containerObject) *harness.Server {
	name := p.Metadata.Name
	moves := []string{
		`":8080"`, k.address(name, "8080"), `":9090"`, k.address(name, "9090"),
		"redis://hapax:6379", "redis://" + k.address("hapax-0", "6379"), "/usr/local/bin/hapax", harness.HapaxProgram(k.t),
		"hapax-cluster:6379", k.address("hapax-0", "6379"),
	}
	for _, group := range []string{"hapax", "hapax-g2"} {
		moves = append(moves, "$(POD_NAME)."+group+".$(POD_NAMESPACE).svc", k.host(name))
		for _, node := range []string{group + "-0", group + "-1", group + "-2"} {
			moves = append(moves, node+"."+group+":6379", k.address(node, "6379")+"@"+k.ports["16379"])
		}
	}
	if rclone, err := exec.LookPath("rclone"); err == nil {
		moves = append(moves, "/usr/local/bin/rclone", rclone, "/etc/ssl/certs/ca-certificates.crt", os.DevNull)
	}
	workDir, texts := k.dir, strings.NewReplacer(moves...)
	for _, mount := range c.VolumeMounts {
		dir := k.mount(p, mount.Name, texts)
		if dir == "" {
			return nil
		}
		if moves = append(moves, mount.MountPath, dir); mount.MountPath == "/data" {
			workDir = dir
		}
	}
	moved := strings.NewReplacer(moves...)
	command := []string{"env", "HAPAX_BIND=" + k.host(name), "HAPAX_PORT=" + k.ports["6379"], "HAPAX_CLUSTER_PORT=" + k.ports["16379"]}
	for _, e := range c.Env {
		value, found := moved.Replace(e.Value), true
		if from := e.ValueFrom.SecretKeyRef; from.Name != "" {
			value, found = k.files("secrets/" + from.Name)[from.Key]
		} else if from := e.ValueFrom.ConfigMapKeyRef; from.Name != "" {
			value, found = k.files("configmaps/" + from.Name)[from.Key]
			value = moved.Replace(value)
		}
		if found {
			command = append(command, e.Name+"="+value)
		} else if !e.ValueFrom.SecretKeyRef.Optional {
			return nil
		}
	}
	if c.Command == nil {
		command = append(command, harness.HapaxProgram(k.t), "server")
	}
	whole := map[string]string{"9121": k.ports["9121"], "6380": k.ports["6380"], "*": k.host(name)}
	for _, arg := range slices.Concat(c.Command, c.Args) {
		command = append(command, cmp.Or(whole[arg], moved.Replace(arg)))
	}
	process := &harness.WebProgram{Server: &harness.Server{T: k.t, Addr: name}, Command: command, Dir: workDir}
	process.Launch()
	return process.Server
}

// files returns the keys of a Secret or a ConfigMap.
func (k *kubelet) files(object string) map[string]string {
	var found struct{ Data map[string]string }
	k.call(k.t, http.MethodGet, k.path(object), "", &found)
	for key, text := range found.Data {
		if strings.HasPrefix(object, "secrets/") {
			plain, _ := base64.StdEncoding.DecodeString(text)
			found.Data[key] = string(plain)
		}
	}
	return found.Data
}

// mount returns the directory of a volume, or "" if its claim is missing. A disk lasts as long as its claim.
func (k *kubelet) mount(p *pod, volume string, moved *strings.Replacer) string {
	dir := filepath.Join(k.dir, p.Metadata.UID[:8]+volume)
	for _, v := range p.Spec.Volumes {
		var files map[string]string
		switch claim := k.path("persistentvolumeclaims/" + v.PersistentVolumeClaim.ClaimName); {
		case v.Name != volume:
		case v.ConfigMap.Name != "":
			files = k.files("configmaps/" + v.ConfigMap.Name)
		case v.Secret.SecretName != "":
			files = k.files("secrets/" + v.Secret.SecretName)
		case v.PersistentVolumeClaim.ClaimName != "":
			var bound struct{ Metadata struct{ UID string } }
			if !k.call(k.t, http.MethodPatch, claim+"/status", `{"status": {"phase": "Bound"}}`, &bound) {
				return ""
			}
			dir = filepath.Join(k.dir, bound.Metadata.UID[:8], "lost+found")
			if err := os.MkdirAll(dir, 0o700); err != nil {
				k.t.Fatal(err)
			}
			return filepath.Dir(dir)
		}
		for name, text := range files {
			harness.CreateFile(k.t, filepath.Join(dir, name), moved.Replace(text))
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		k.t.Fatal(err)
	}
	return dir
}

// urlOf returns "" if the pod has no such action.
func (k *kubelet) urlOf(p *pod, a httpAction) string {
	for _, port := range p.Spec.Containers[0].Ports {
		if port.Name == a.HTTPGet.Port {
			return "http://" + k.address(p.Metadata.Name, fmt.Sprint(port.ContainerPort)) + a.HTTPGet.Path
		}
	}
	return ""
}

func (k *kubelet) report(p *pod) {
	phase := "Running"
	if p.Spec.RestartPolicy == "Never" && p.started > len(p.Spec.InitContainers) && p.process.Ended() {
		phase = map[bool]string{true: "Succeeded", false: "Failed"}[p.process.ExitCode() == 0]
	}
	probe := k.urlOf(p, p.Spec.Containers[0].ReadinessProbe)
	p.ready = p.runs() && probe != "" &&
		(k.patient && p.ready || harness.Exchange(http.MethodGet, probe, "", http.Header{"Connection": {"close"}}).Status == http.StatusOK)
	// Kubernetes refuses a loopback address in a Service. Nothing connects to this one, which is reserved for documents.
	status := fmt.Sprintf(`{"status": {"phase": %q, "podIP": %q, "conditions": [{"type": "Ready", "status": %q}]}}`,
		phase, strings.Replace(k.host(p.Metadata.Name), "127.0.1.", "192.0.2.", 1), map[bool]string{true: "True", false: "False"}[p.ready])
	if status != p.reported && k.call(k.t, http.MethodPatch, k.path("pods/"+p.Metadata.Name+"/status"), status, nil) {
		p.reported = status
	}
}

// stop takes the next step: preStop, SIGTERM, or the removal of the pod.
func (k *kubelet) stop(p *pod) {
	p.ready = false
	if p.second != nil && !p.second.Ended() {
		p.second.Stop(syscall.SIGTERM)
	}
	switch {
	case p.process == nil || p.process.Ended():
		body := fmt.Sprintf(`{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, p.Metadata.UID)
		k.call(k.t, http.MethodDelete, k.path("pods/"+p.Metadata.Name), body, nil)
		delete(k.pods, p.Metadata.Name)
	case p.hookDone == nil:
		done, hook := make(chan struct{}), k.urlOf(p, p.Spec.Containers[0].Lifecycle.PreStop)
		p.hookDone = done
		go func() {
			defer close(done)
			if res, err := http.Get(hook); err == nil { // it has no time limit
				res.Body.Close()
			}
		}()
	case !p.signaled:
		select {
		case <-p.hookDone:
			k.stopped(p)
			p.signaled = true
			_ = p.process.Cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		default:
		}
	}
}
