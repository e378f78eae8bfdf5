package e2e

import (
	"errors"
	"io"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	chart              = "../deploy/helm/hapax"
	validConfiguration = "the configuration is valid\n"
)

// chartValues has the files in testdata/helm, and the kinds of the objects that each gives.
var chartValues = map[string]string{
	"one-node":            "Service StatefulSet",
	"three-nodes":         "PodDisruptionBudget Service Service StatefulSet",
	"gateway-own":         "ConfigMap Service Service StatefulSet",
	"gateway-postgres":    "ConfigMap Deployment PodDisruptionBudget Service Service",
	"gateway-one-node":    "ConfigMap Deployment Service Service Service StatefulSet",
	"gateway-three-nodes": "ConfigMap Deployment PodDisruptionBudget PodDisruptionBudget Service Service Service Service StatefulSet",
}

func valuesFlag(name string) string { return "--values=testdata/helm/" + name + ".yaml" }

// manifest has the fields of all kinds of objects that the tests read.
type manifest struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Ports    []struct{ Port int }
		Template struct{ Spec podSpec }
	}
}

type podSpec struct {
	Containers []struct {
		Command, Args []string
		Env           []struct {
			Name, Value string
			From        struct {
				Secret struct{ Name, Key string } `yaml:"secretKeyRef"`
			} `yaml:"valueFrom"`
		}
		Mounts []struct {
			Name string
			Path string `yaml:"mountPath"`
		} `yaml:"volumeMounts"`
		Liveness  httpProbe `yaml:"livenessProbe"`
		Readiness httpProbe `yaml:"readinessProbe"`
	}
}

type httpProbe struct {
	Get struct{ Path string } `yaml:"httpGet"`
}

func renderChart(t *testing.T, values string) (all []manifest) {
	t.Helper()
	d := yaml.NewDecoder(strings.NewReader(outputOf(t, nil, need(t, "helm", requireHelm), "template", "shop", chart, valuesFlag(values))))
	for {
		var m manifest
		if err := d.Decode(&m); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, m)
	}
}

// container is what Kubernetes would run, with its files below a directory and its ports on loopback.
type container struct {
	args, env []string // for the program hapax
	port      string   // of a gateway
	admin     string
}

func newContainer(t *testing.T, pod podSpec, all []manifest) container {
	spec, root := pod.Containers[0], t.TempDir()
	c := container{args: []string{"server"}, port: testserver.FreePort(t), admin: "127.0.0.1:" + testserver.FreePort(t)}
	if spec.Command != nil {
		c.args = spec.Command[1:]
	}
	moves := []string{":8080", "127.0.0.1:" + c.port, ":9090", c.admin}
	for _, mount := range spec.Mounts {
		moves = append(moves, mount.Path, root+mount.Path)
		if strings.HasPrefix(mount.Path, "/secrets/") {
			createFile(t, root+mount.Path+"/signing-secret", webhookSecret)
		}
	}
	moved := strings.NewReplacer(moves...)
	for _, arg := range spec.Args {
		c.args = append(c.args, moved.Replace(arg))
	}
	for _, m := range all {
		for name, text := range m.Data {
			createFile(t, filepath.Join(root, "etc/hapax", name), moved.Replace(text))
		}
	}
	for _, e := range spec.Env {
		switch secret := e.From.Secret; {
		case secret.Name+"/"+secret.Key == "postgres/uri":
			e.Value = "postgres://hapax:secret@127.0.0.1:1/hapax"
		case secret.Name != "":
			e.Value = webhookSecret
		case e.Name == "HAPAX_STORE" && !hasService(all, e.Value):
			t.Errorf("no Service has the address %s", e.Value)
		}
		c.env = append(c.env, e.Name+"="+e.Value)
	}
	return c
}

func hasService(all []manifest, address string) bool {
	u, err := url.Parse(address)
	return err == nil && slices.ContainsFunc(all, func(m manifest) bool {
		return m.Kind == "Service" && m.Metadata.Name == u.Hostname() && strconv.Itoa(m.Spec.Ports[0].Port) == u.Port()
	})
}

// The programs accept the arguments, variables and files that the chart gives them.
func TestChart(t *testing.T) {
	t.Parallel()
	for values, want := range chartValues {
		t.Run(values, func(t *testing.T) {
			outputOf(t, nil, need(t, "helm", requireHelm), "lint", "--strict", chart, valuesFlag(values))
			var kinds []string
			all := renderChart(t, values)
			for _, m := range all {
				kinds = append(kinds, m.Kind)
				if pod := m.Spec.Template.Spec; pod.Containers != nil {
					c := newContainer(t, pod, all)
					if _, out := runHapax(t, c.env, append(c.args, "--check-config")...); out != validConfiguration {
						t.Errorf("%s: %s", m.Metadata.Name, out)
					}
				}
			}
			if slices.Sort(kinds); strings.Join(kinds, " ") != want {
				t.Errorf("%v, want %s", kinds, want)
			}
		})
	}
}

func TestChartsGatewayPassesItsProbes(t *testing.T) {
	t.Parallel()
	all := renderChart(t, "gateway-own")
	pod := all[slices.IndexFunc(all, func(m manifest) bool { return m.Kind == "StatefulSet" })].Spec.Template.Spec
	c := newContainer(t, pod, all)
	startWebProgram(t, t.TempDir(), c.port, append([]string{hapaxProgram(t)}, c.args...)...)
	waitForPage(t, "http://"+c.admin+pod.Containers[0].Liveness.Get.Path, "alive\n")
	waitForPage(t, "http://"+c.admin+pod.Containers[0].Readiness.Get.Path, "ready\n")
}

func TestChartExplainsBadValues(t *testing.T) {
	t.Parallel()
	helm := need(t, "helm", requireHelm)
	for _, c := range []struct{ values, set, want string }{
		{"gateway-own", "gateway.replicas=2", "allows only one gateway"},
		{"gateway-own", "gateway.enabled=false", "Set gateway.enabled"},
		{"gateway-own", "server.nodes=3", "server.nodes has no effect"},
		{"gateway-own", "externalStore.secret=postgres", "Set store: external"},
		{"gateway-own", "gateway.config.listen=:80", "set gateway.service.port"},
		{"gateway-own", "gateway.config.tls-key=/secrets/tls/tls.key", "Add the name of its Secret"},
		{"gateway-own", "gateway.env[0].name=HAPAX_STORE", "Remove it from gateway.env"},
		{"gateway-postgres", "gateway.secrets={stripe}", "/secrets/old.stripe/signing-secret. Add"},
		{"gateway-postgres", "externalStore.secret=", "needs externalStore.secret"},
		{"gateway-one-node", "gateway.config.routes[0].reconcile=/r", "needs service"},
		{"one-node", "gateway.enabled=true", "at least one route"},
		{"one-node", "server.nodes=2", "nodes"},
		{"one-node", "server.maxmemory=1Gi", "maxmemory"},
		{"one-node", "gateway.replicaCount=2", "replicaCount"},
	} {
		out, err := exec.Command(helm, "template", "shop", chart, valuesFlag(c.values), "--set", c.set).CombinedOutput()
		if err == nil || !strings.Contains(string(out), c.want) {
			t.Errorf("%s with %s: %v\n%s", c.values, c.set, err, tail(string(out), 5))
		}
	}
}

func TestManifestsAreThoseOfTheChart(t *testing.T) {
	t.Parallel()
	need(t, "helm", requireHelm)
	dir := t.TempDir()
	outputOf(t, nil, "../tools/manifests.sh", dir)
	if out, err := exec.Command("diff", "-r", "-x", "kustomization.yaml", "../deploy/kubernetes", dir).CombinedOutput(); err != nil {
		t.Errorf("change the chart, and run make manifests:\n%s", out)
	}
}
