package kubernetes

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	chart         = "../deploy/helm/hapax"
	releasedChart = "testdata/helm/hapax-v0.4.tgz"
)

// chartValues has the files in testdata/helm, and the kinds of the objects that each gives.
var chartValues = map[string]string{
	"one-node":            "ConfigMap Service StatefulSet",
	"three-nodes":         "ConfigMap PodDisruptionBudget Service Service StatefulSet",
	"gateway-own":         "ConfigMap ConfigMap Service Service StatefulSet",
	"gateway-postgres":    "ConfigMap ConfigMap Deployment PodDisruptionBudget Service Service",
	"gateway-one-node":    "ConfigMap ConfigMap Deployment Service Service Service StatefulSet",
	"gateway-three-nodes": "ConfigMap ConfigMap Deployment PodDisruptionBudget PodDisruptionBudget Service Service Service Service StatefulSet",
	"everything":          "ConfigMap ConfigMap CronJob Deployment Job PersistentVolumeClaim PodDisruptionBudget Service Service Service ServiceAccount StatefulSet",
	"groups": "ConfigMap ConfigMap ConfigMap CronJob CronJob Deployment Job Job PersistentVolumeClaim PersistentVolumeClaim " +
		"PodDisruptionBudget PodDisruptionBudget PodDisruptionBudget Service Service Service Service Service StatefulSet StatefulSet",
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
	GraceSeconds int `yaml:"terminationGracePeriodSeconds"`
	Containers   []struct {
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

func renderChart(t *testing.T, flags ...string) (all []manifest) {
	t.Helper()
	d := yaml.NewDecoder(strings.NewReader(harness.OutputOf(t, nil, append([]string{testserver.Need(t, "helm"), "template", "shop", chart}, flags...)...)))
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
	moves := []string{":8080", "127.0.0.1:" + c.port, ":9090", c.admin, "$(POD_NAME)", "pod", "$(POD_NAMESPACE)", "default"}
	for _, mount := range spec.Mounts {
		moves = append(moves, mount.Path, root+mount.Path)
		if strings.HasPrefix(mount.Path, "/secrets/") {
			harness.CreateFile(t, root+mount.Path+"/signing-secret", harness.WebhookSecret)
		}
	}
	moved := strings.NewReplacer(moves...)
	for _, arg := range spec.Args {
		c.args = append(c.args, moved.Replace(arg))
	}
	for _, m := range all {
		for name, text := range m.Data {
			harness.CreateFile(t, filepath.Join(root, "etc/hapax", name), moved.Replace(text))
		}
	}
	for _, e := range spec.Env {
		switch secret := e.From.Secret; {
		case secret.Name+"/"+secret.Key == "postgres/uri":
			e.Value = "postgres://hapax:secret@127.0.0.1:1/hapax"
		case secret.Name != "":
			e.Value = harness.WebhookSecret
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
			harness.OutputOf(t, nil, testserver.Need(t, "helm"), "lint", "--strict", chart, valuesFlag(values))
			var kinds []string
			all := renderChart(t, valuesFlag(values))
			for _, m := range all {
				kinds = append(kinds, m.Kind)
				if pod := m.Spec.Template.Spec; pod.Containers != nil && m.Kind != "Job" {
					c := newContainer(t, pod, all)
					if _, out := harness.RunHapax(t, c.env, append(c.args, "--check-config")...); out != harness.ValidConfiguration {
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
	all := renderChart(t, valuesFlag("gateway-own"))
	pod := all[slices.IndexFunc(all, func(m manifest) bool { return m.Kind == "StatefulSet" })].Spec.Template.Spec
	c := newContainer(t, pod, all)
	harness.StartWebProgram(t, t.TempDir(), c.port, append([]string{harness.HapaxProgram(t)}, c.args...)...)
	harness.WaitForPage(t, "http://"+c.admin+pod.Containers[0].Liveness.Get.Path, "alive\n")
	harness.WaitForPage(t, "http://"+c.admin+pod.Containers[0].Readiness.Get.Path, "ready\n")
}

func TestChartExplainsBadValues(t *testing.T) {
	t.Parallel()
	helm := testserver.Need(t, "helm")
	for _, c := range []struct{ values, set, want string }{
		{"gateway-own", "gateway.replicas=2", "allows only one gateway"},
		{"gateway-own", "gateway.enabled=false", "Set gateway.enabled"},
		{"gateway-own", "server.nodes=3", "server.nodes has no effect"},
		{"gateway-own", "externalStore.secret=postgres", "Set store: external"},
		{"gateway-own", "gateway.config.listen=:80", "set gateway.service.port"},
		{"gateway-own", "gateway.config.tls-key=/secrets/tls/tls.key", "Add the name of its Secret"},
		{"gateway-one-node", "gateway.config.routes[0].error-page=/secrets/pages/error.html", "Add the name of its Secret"},
		{"gateway-own", "gateway.env[0].name=HAPAX_STORE", "Remove it from gateway.env"},
		{"gateway-postgres", "gateway.secrets={stripe}", "/secrets/old.stripe/signing-secret. Add"},
		{"gateway-postgres", "externalStore.secret=", "needs externalStore.secret"},
		{"gateway-one-node", "gateway.config.service=", "needs service"},
		{"one-node", "gateway.enabled=true", "at least one route"},
		{"gateway-own", "gateway.autoscaled=true", "allows only one gateway"},
		{"gateway-own", "gateway.config.routes[0].audience=123456789012345678", "Put it in quotes"},
		{"gateway-postgres", "backup.enabled=true", "cannot back up an external store"},
		{"one-node", "backup.follow=true", "Set backup.enabled"},
		{"three-nodes", "backup.enabled=true,backup.follow=true", "is for one node"},
		{"one-node", "backup.enabled=true,backup.follow=true,backup.schedule=@daily", "set backup.every"},
		{"one-node", "backup.enabled=true,backup.every=6h", "needs backup.follow"},
		{"one-node", "backup.restore=disk", "Set backup.enabled"},
		{"one-node", "backup.enabled=true,backup.restore=mirror", "need backup.mirror.remote"},
		{"one-node", "backup.enabled=true,backup.mirror.remote=/lost/with/the/pod", "remote"},
		{"one-node", "server.podLabels.app=shop", "sets the label app"},
		{"one-node", "serviceAccount.annotations.role=shop", "needs serviceAccount.create"},
		{"one-node", "server.groups=2", "A standalone server cannot"},
		{"gateway-own", "server.clusterEnabled=true", "need store: server"},
		{"three-nodes", "server.groups=2", "Set server.clusterEnabled"},
		{"groups", "server.args={--leader-port,x}", "Remove leader-port"},
		{"groups", "server.env[0].name=HAPAX_CLUSTER_ENABLED", "Remove cluster-enabled"},
		{"groups", "backup.restore=disk,backup.generation=3", "set backup.group"},
		{"groups", "backup.resume=true", "Set backup.resume: false"},
		{"groups", "backup.group=3", "above server.groups"},
		{"one-node", "server.nodes=2", "nodes"},
		{"one-node", "server.maxmemory=1Gi", "maxmemory"},
		{"one-node", "gateway.replicaCount=2", "replicaCount"},
	} {
		out, err := exec.Command(helm, "template", "shop", chart, valuesFlag(c.values), "--set", c.set).CombinedOutput()
		if err == nil || !strings.Contains(string(out), c.want) {
			t.Errorf("%s with %s: %v\n%s", c.values, c.set, err, harness.Tail(string(out), 5))
		}
	}
}

// A third group changes only the list of groups, so no pod restarts. Nor does its restore.
func TestChartKeepsGroupsApart(t *testing.T) {
	t.Parallel()
	objects := func(set string) (ofThird string, others []string) {
		text := harness.OutputOf(t, nil, testserver.Need(t, "helm"), "template", "shop", chart, valuesFlag("groups"), "--set", set)
		for object := range strings.SplitSeq(text, "\n---\n") {
			if strings.Contains(object, "shop-hapax-g3") || strings.Contains(object, "cluster-join: ") {
				ofThird += object
			} else {
				others = append(others, strings.TrimSpace(strings.TrimPrefix(object, "---")))
			}
		}
		return ofThird, others
	}
	_, two := objects("server.groups=2")
	for set, want := range map[string]string{
		"server.groups=3": `"--mirror=offsite:hapax/g3"`,
		"server.groups=3,backup.restore=disk,backup.group=3,backup.until=2027-01-15T08:00:10.250Z":                        `--until, "2027-01-15T08:00:10.250Z"]`,
		"server.groups=3,backup.restore=disk,backup.group=3,backup.until=2027-01-15T08:00:10Z,backup.keepOperations=true": `10Z", --keep-operations]`,
		"server.groups=3,backup.restore=disk,backup.group=3,backup.resume=true":                                           `/data, --resume]`,
		"server.groups=3,backup.restore=mirror,backup.group=3":                                                            `"offsite:hapax/g3", /backup]`,
	} {
		if third, others := objects(set); !slices.Equal(others, two) || !strings.Contains(third, want) {
			t.Errorf("%s has changed another group, or the third lacks %s:\n%s", set, want, third)
		}
	}
}

// chartNotes returns what helm install would print, without a cluster.
func chartNotes(t *testing.T, flags ...string) string {
	t.Helper()
	command := append([]string{testserver.Need(t, "helm"), "install", "shop", chart, "--dry-run=client"}, flags...)
	nowhere := harness.CreateFile(t, filepath.Join(t.TempDir(), "kubeconfig"), `
current-context: none
contexts: [{name: none, context: {cluster: none}}]
clusters: [{name: none, cluster: {server: "http://127.0.0.1:1"}}]`)
	_, notes, _ := strings.Cut(harness.OutputOf(t, []string{"KUBECONFIG=" + nowhere}, command...), "\nNOTES:\n")
	return notes
}

// Helm reads YAML 1.1, and keeps numbers as floats. The gateway must still get each example of its reference, and each off.
func TestChartKeepsEachSetting(t *testing.T) {
	t.Parallel()
	var routes strings.Builder
	rows := regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| .* \\| (.*) \\| `(.*)` \\| ").FindAllStringSubmatch(string(harness.Read(t, "../docs/gateway-reference.md")), -1)
	for _, row := range rows {
		examples := []string{row[3]}
		if strings.Contains(row[0], "`off`") || strings.Contains(row[2], "or off") {
			examples = append(examples, "off")
		}
		if strings.Contains(row[2], "`SIZE`") || strings.Contains(row[2], "`NUMBER`") {
			examples = append(examples, "1000000000")
		}
		for _, example := range examples {
			fmt.Fprintf(&routes, "      - service: shop\n        %s: %s\n", row[1], example)
		}
	}
	text := strings.ReplaceAll(routes.String(), "service: shop\n        service:", "service:")
	values := "--values=" + harness.CreateFile(t, filepath.Join(t.TempDir(), "values.yaml"), "gateway:\n  enabled: true\n  config:\n    routes:\n"+text)
	var want, got struct{ Routes []map[string]any }
	all := renderChart(t, values)
	config := all[slices.IndexFunc(all, func(m manifest) bool { return m.Data["gateway.yaml"] != "" })].Data["gateway.yaml"]
	if err := errors.Join(yaml.Unmarshal([]byte("routes:\n"+text), &want), yaml.Unmarshal([]byte(config), &got)); err != nil || len(rows) < 80 {
		t.Fatal(err, len(rows))
	}
	for i, route := range want.Routes {
		if !reflect.DeepEqual(route, got.Routes[i]) {
			t.Errorf("%v has become %v", route, got.Routes[i])
		}
	}
	if notes := chartNotes(t, values); strings.Contains(notes, "Helm has read") {
		t.Error(notes)
	}
}

func TestChartWarns(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ values, set, want string }{
		{"gateway-one-node", "gateway.config.routes[0].prefix=false", "setting prefix as false"},
		{"gateway-one-node", "gateway.config.routes[0].audience={shop,7}", "setting audience as 7"},
		{"gateway-one-node", "gateway.replicas=2", "into gateway.config.store-id"},
		{"one-node", "server.maxmemory=2gb", "allows only 2Gi"},
		{"gateway-own", "gateway.config.max-store-memory=4GB", "allows only 3Gi"},
		{"gateway-own", "gateway.resources.limits.memory=512Mi,gateway.config.store-id=K7Q2M4XWZ3TB6RJ5AFYDHNCE2L", ""},
		{"gateway-one-node", "server.maxmemory=1500mb,gateway.config.store-id=K7Q2M4XWZ3TB6RJ5AFYDHNCE2L", ""},
	} {
		if notes := chartNotes(t, valuesFlag(c.values), "--set", c.set); !strings.Contains(notes, c.want) || strings.Contains(notes, "WARNING") != (c.want != "") {
			t.Errorf("%s with %s:\n%s", c.values, c.set, notes)
		}
	}
}

func TestChartGivesAGatewayTimeToStop(t *testing.T) {
	t.Parallel()
	for set, want := range map[string]int{
		"gateway.replicas=2": 35, "gateway.terminationGracePeriodSeconds=60": 60, "gateway.config.stop-timeout=1m30.5s,gateway.config.stop-delay=0": 103,
	} {
		all := renderChart(t, valuesFlag("gateway-one-node"), "--set", set)
		if got := all[slices.IndexFunc(all, func(m manifest) bool { return m.Kind == "Deployment" })].Spec.Template.Spec.GraceSeconds; got != want {
			t.Errorf("%s: %d s, want %d", set, got, want)
		}
	}
}

// helm upgrade --reuse-values has only the values of the earlier chart. Today's templates must then use the same defaults.
func TestChartNeedsNoNewValues(t *testing.T) {
	t.Parallel()
	helm, dir := testserver.Need(t, "helm"), t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(chart)); err != nil {
		t.Fatal(err)
	}
	harness.OutputOf(t, nil, "tar", "-xzf", releasedChart, "-C", dir, "--strip-components=1", "hapax/values.yaml")
	for _, set := range []string{"backup.enabled=true,backup.mirror.remote=offsite:", "serviceAccount.create=true", "server.nodes=1,backup.enabled=true,backup.follow=true"} {
		render := func(chart string) string {
			return harness.OutputOf(t, nil, helm, "template", "shop", chart, valuesFlag("gateway-three-nodes"), "--set", set)
		}
		if got, want := render(dir), render(chart); got != want {
			t.Errorf("with %s:\n%s\n\nwant:\n%s", set, got, want)
		}
	}
}

func TestManifestsAreThoseOfTheChart(t *testing.T) {
	t.Parallel()
	testserver.Need(t, "helm")
	dir := t.TempDir()
	harness.OutputOf(t, nil, "../tools/manifests.sh", dir)
	if out, err := exec.Command("diff", "-r", "-x", "kustomization.yaml", "../deploy/kubernetes", dir).CombinedOutput(); err != nil {
		t.Errorf("change the chart, and run make manifests:\n%s", out)
	}
}
