//go:build integration

package kubernetes

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// TestKubernetes does what an operator does after the first install. Each part has a namespace.
func TestKubernetes(t *testing.T) {
	t.Parallel()
	cluster := startKubernetes(t)
	harness.HapaxProgram(t) // the build must not count as a wait for a pod
	for name, part := range map[string]func(*kubelet){
		"released": upgradeFromTheRelease, "full": upgradeAFullServer, "majority": upgradeWithANodeDown,
		"store": changeTheStore, "growth": growDisksAndNodes, "backup": backUpAndRestore, "groups": growAndShrinkGroups,
		"follow": followAndRestore, "claim": deleteAClaimAfterABackup, "rollback": rollBackAGroup,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			part(newKubelet(t, cluster, name))
		})
	}
}

// try runs a command line of helm or kubectl. $n is the flag for the namespace.
func (k *kubelet) try(line string) (output string, err error) {
	k.t.Helper()
	cmd := exec.CommandContext(k.t.Context(), "sh", "-ec", line)
	cmd.Env = append(slices.Clip(k.env), "n=--namespace="+k.namespace)
	done := make(chan []byte, 1)
	go func() {
		var out []byte
		out, err = cmd.CombinedOutput()
		done <- out
	}()
	k.until(line+" does not end", func() bool { return len(done) > 0 })
	output = string(<-done)
	return output, err
}

func (k *kubelet) do(line string) string {
	k.t.Helper()
	out, err := k.try(line)
	if err != nil || regexp.MustCompile(`(?m)^Warning|level=WARN|"Warning`).MatchString(out) {
		k.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return out
}

func (k *kubelet) refused(line, reason string) string {
	k.t.Helper()
	out, err := k.try(line)
	if err == nil || !strings.Contains(out, reason) {
		k.t.Fatalf("%s: %v, want %q in:\n%s", line, err, reason, out)
	}
	return out
}

// obey runs the commands that the chart has printed.
func (k *kubelet) obey(advice string) {
	k.t.Helper()
	commands := regexp.MustCompile(`(?m)^  kubectl -n \S+ (delete|patch) .*`).FindAllString(advice, -1)
	if commands == nil {
		k.t.Fatalf("no command in:\n%s", advice)
	}
	k.do(strings.Join(commands, "\n"))
}

const (
	helmInstall = "helm $n install hapax " + chart
	helmUpgrade = "helm $n upgrade hapax " + chart + " --reuse-values"
)

// awaitReady returns the pods whose names begin with prefix, when there are n, and all are ready and none of the old ones.
func (k *kubelet) awaitReady(prefix string, n int, old ...*pod) (pods []*pod) {
	k.t.Helper()
	pattern := regexp.MustCompile("^" + prefix)
	k.until(fmt.Sprintf("%s has not %d new and ready pods", prefix, n), func() bool {
		pods = nil
		for _, name := range slices.Sorted(maps.Keys(k.pods)) {
			if pattern.MatchString(name) {
				pods = append(pods, k.pods[name])
			}
		}
		return len(pods) == n && !slices.ContainsFunc(pods, func(p *pod) bool { return !p.ready || slices.Contains(old, p) })
	})
	return pods
}

func (k *kubelet) find(fits func(*pod) bool) *pod {
	for _, p := range k.pods {
		if fits(p) {
			return p
		}
	}
	return nil
}

const serverPods, gatewayPods = `hapax-\d`, "hapax-gateway-"

// awaitEndpoints waits until a Service sends clients to exactly these pods.
func (k *kubelet) awaitEndpoints(service string, pods ...*pod) {
	k.t.Helper()
	want := map[string]bool{}
	for _, p := range pods {
		want[p.Metadata.Name] = true
	}
	k.until(fmt.Sprintf("the Service %s has not the pods %v", service, want), func() bool {
		var list struct {
			Items []struct {
				Endpoints []struct {
					Conditions struct{ Ready bool }
					TargetRef  struct{ Name string }
				}
			}
		}
		k.call(k.t, http.MethodGet, "/apis/discovery.k8s.io/v1/namespaces/"+k.namespace+"/endpointslices?labelSelector=kubernetes.io/service-name="+service, "", &list)
		got := map[string]bool{}
		for _, slice := range list.Items {
			for _, e := range slice.Endpoints {
				if e.Conditions.Ready {
					got[e.TargetRef.Name] = true
				}
			}
		}
		return maps.Equal(got, want) && !slices.ContainsFunc(pods, func(p *pod) bool { return !p.ready })
	})
}

// awaitReply sends a command until the reply has a text. A cluster may elect a leader at any time.
func (k *kubelet) awaitReply(pod, port, want string, command ...string) {
	k.t.Helper()
	k.until(fmt.Sprintf("%s does not answer %v with %s", pod, command, want), func() bool {
		c, err := net.Dial("tcp", k.address(pod, port))
		if err != nil {
			return false
		}
		defer c.Close()
		return harness.AskOn(c, "AUTH", "secret") == "+OK" && strings.Contains(harness.AskOn(c, command...), want)
	})
}

// gatewayValues returns the flag for two gateways in front of the service.
func (k *kubelet) gatewayValues(service *harness.CountingService) string {
	return " --values=" + harness.CreateFile(k.t, filepath.Join(k.dir, "values.yaml"), fmt.Sprintf(
		"gateway: {enabled: true, config: {stop-delay: 0s, service: shop, routes: [{upstream: %q, scope: shared, new-keys: off}]}}", service.URL))
}

func (k *kubelet) pay(gateway *pod, key string, status int) {
	k.t.Helper()
	k.until(fmt.Sprintf("%s does not get %d", key, status), func() bool {
		got, _ := harness.Post("http://"+k.address(gateway.Metadata.Name, "8080"), key)
		return got == status
	})
}

func upgradeFromTheRelease(k *kubelet) {
	// In this namespace no pod runs.
	k.do("kubectl create namespace idle")
	helm := "helm --namespace=idle "
	for values := range chartValues {
		if values == "groups" {
			continue // v0.4 has none
		}
		if values == "everything" {
			k.do(helm + "install the-longest-name-that-a-release-has-01 " + chart + " " + valuesFlag(values))
			continue
		}
		k.do(helm + "install " + values + " " + releasedChart + " " + valuesFlag(values))
		if values == "gateway-postgres" {
			k.refused(helm+"upgrade "+values+" "+chart+" "+valuesFlag("gateway-one-node"), "retries would run again")
		}
		k.do(helm + "upgrade " + values + " " + chart + " --reuse-values")
	}
	k.do(helm + "rollback gateway-three-nodes 1")
	k.do("helm template one-node " + chart + " | kubectl --namespace=idle apply --server-side --force-conflicts --dry-run=server -f -")
	k.do("kubectl $n apply --dry-run=server -k ../deploy/kubernetes/server; kubectl $n apply --dry-run=server -k ../deploy/kubernetes/cluster")

	// A server that v0.4 has installed is not replaced while it is unready.
	k.do("helm $n install hapax " + releasedChart + ` --set-string server.maxmemory=1`)
	k.awaitReply("hapax-0", "6379", "OOM", "SET", "a", "1")
	k.until("the full server is ready", func() bool { return !k.pods["hapax-0"].ready })
	k.obey(k.do(helmUpgrade + " --set server.maxmemory=1gb"))
	k.awaitReady(serverPods, 1)
}

func upgradeAFullServer(k *kubelet) {
	service := harness.NewCountingService(k.t)
	k.do(helmInstall + k.gatewayValues(service))
	server, gateways := k.awaitReady(serverPods, 1), k.awaitReady(gatewayPods, 2)
	k.pay(gateways[0], "first", http.StatusOK)

	k.awaitReply("hapax-0", "6379", "OK", "CONFIG", "SET", "maxmemory", "1")
	k.pay(gateways[0], "second", http.StatusServiceUnavailable)
	k.pay(gateways[1], "first", http.StatusOK)
	k.awaitEndpoints("hapax-gateway", gateways...)
	k.awaitEndpoints("hapax", server...)
	k.do(helmUpgrade + " --set server.maxmemory=1500mb")
	server = k.awaitReady(serverPods, 1, server...)
	k.pay(gateways[0], "second", http.StatusOK)

	// A server that cannot start is replaced too, and meanwhile the gateways stay.
	k.do(helmUpgrade + " --set 'server.args={--no-such-directive}'")
	k.until("the server has started", func() bool { p := k.pods["hapax-0"]; return p != nil && p != server[0] && p.started > 0 && !p.runs() })
	k.awaitEndpoints("hapax-gateway", gateways...)
	k.do("helm $n rollback hapax")
	server = k.awaitReady(serverPods, 1)

	k.do("kubectl $n scale statefulset hapax --replicas=2")
	k.awaitReady(serverPods, 2)
	k.do("kubectl $n rollout restart deployment hapax-gateway")
	gateways = k.awaitReady(gatewayPods, 2, gateways...)
	k.awaitEndpoints("hapax", server...)
	if k.pay(gateways[0], "first", http.StatusOK); service.RunsOf("first") != 1 {
		k.t.Error("the request ran again")
	}
}

func upgradeWithANodeDown(k *kubelet) {
	k.do(helmInstall + " --set server.nodes=3")
	nodes := k.awaitReady(serverPods, 3)
	k.awaitReply("hapax-1", "6380", "min_slaves_good_slaves:2", "INFO", "replication")
	k.stopped = func(stopping *pod) {
		for _, name := range []string{"hapax-0", "hapax-1", "hapax-2"} {
			if p := k.pods[name]; p != stopping && (p == nil || !p.runs() || p.signaled) {
				k.t.Fatalf("%s stops while %s is down", stopping.Metadata.Name, name)
			}
		}
	}
	k.broken["hapax-0"], k.patient = true, true
	k.awaitEndpoints("hapax-leader", nodes[1:]...)
	advice := k.refused(helmUpgrade+" --set server.maxmemory=1500mb", "would cost the majority")
	k.until("a drain may evict node 1", func() bool {
		eviction := `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "hapax-1"}}`
		var refusal struct{ Message string }
		k.call(k.t, http.MethodPost, k.path("pods/hapax-1/eviction?dryRun=All"), eviction, &refusal)
		return strings.Contains(refusal.Message, "disruption budget")
	})
	k.do(helmUpgrade + " --set serviceAccount.create=false") // no pod changes

	// The node needs the upgrade, and gets it alone.
	k.obey(advice)
	forNode, resume, _ := strings.Cut(k.do(helmUpgrade+" --set server.maxmemory=1500mb"), "Rollouts are paused")
	k.obey(forNode)
	k.until("node 0 has the old settings", func() bool {
		p := k.pods["hapax-0"]
		return p != nil && slices.Contains(p.Spec.Containers[0].Args, "1500mb")
	})

	// The rollout goes on too early, as it would with Argo CD, helm rollback or kubectl rollout restart.
	k.obey(resume)
	k.until("node 2 does not wait", func() bool { return strings.Contains(nodes[2].process.Log.String(), "The stop waits") })
	k.awaitReply("hapax-1", "6380", "OK", "SET", "a", "kept")
	k.broken["hapax-0"] = false
	k.awaitReady(serverPods, 3, nodes...)

	k.stopped = func(*pod) {}
	k.do("helm $n uninstall hapax")
	k.awaitReady(serverPods, 0)
	k.refused(helmInstall, "has the disks of three nodes")
	k.do(helmInstall + " --set server.nodes=3")
	k.awaitReply("hapax-1", "6380", "kept", "GET", "a")
}

func changeTheStore(k *kubelet) {
	port, service := k.ports["6379"], harness.NewCountingService(k.t)
	harness.StartWebProgram(k.t, k.t.TempDir(), port, harness.HapaxProgram(k.t), "server", "--port", port)
	k.do("kubectl $n create secret generic database --from-literal=url=redis://127.0.0.1:" + port)
	values, external := k.gatewayValues(service), " --set store=external,externalStore.secret=database"
	k.do(helmInstall + values + external)
	gateways := k.awaitReady(gatewayPods, 2)
	for _, other := range []string{" --set store=own", " --set store=external,externalStore.secret=another"} {
		k.refused("helm $n upgrade hapax "+chart+values+other, "retries would run again")
	}

	k.obey(k.refused("helm $n upgrade hapax "+chart+values, "retries would run again"))
	k.do("helm $n upgrade hapax " + chart + values)
	gateways = k.awaitReady(gatewayPods, 2, gateways...)

	k.refused("helm $n rollback hapax 1", "immutable")
	k.refused("helm template hapax "+chart+values+external+" | kubectl $n apply --server-side --force-conflicts -f -", "immutable")
	var third *pod
	k.until("no third gateway was made", func() bool {
		third = k.find(func(p *pod) bool {
			return strings.HasPrefix(p.Metadata.Name, gatewayPods) && !slices.Contains(gateways, p) && p.reported != ""
		})
		return third != nil
	})
	if third.started > 0 {
		k.t.Fatal("a gateway has started with another store")
	}
	k.awaitEndpoints("hapax-gateway", gateways...)

	k.do("helm $n uninstall hapax")
	k.refused(helmInstall+values+external, "retries would run again")
}

func growDisksAndNodes(k *kubelet) {
	k.do(helmInstall + " --set server.storage.size=1.5Gi")
	server := k.awaitReady(serverPods, 1)
	k.awaitReply("hapax-0", "6379", "OK", "SET", "a", "kept")
	k.refused(helmUpgrade+" --set server.storage.size=1Gi", "neither shrink")
	k.refused(helmUpgrade+" --set server.storage.className=fast", "nor change its class")
	k.obey(k.refused(helmUpgrade+" --set server.storage.size=20Gi", "stop no pod"))
	k.do(helmUpgrade + " --set server.storage.size=20Gi; kubectl $n rollout status statefulset hapax")
	if size := k.do("kubectl $n get pvc data-hapax-0 -o jsonpath={.spec.resources.requests.storage}"); size != "20Gi" || !server[0].runs() {
		k.t.Errorf("the disk has %s, or the server was restarted", size)
	}

	k.obey(k.refused(helmUpgrade+" --set server.nodes=3", "Its disk stays"))
	k.do(helmUpgrade + " --set server.nodes=3")
	k.awaitReady(serverPods, 3, server...)
	k.awaitReply("hapax-2", "6380", "kept", "GET", "a")
	k.refused(helmUpgrade+" --set server.nodes=1", "has the disks of three nodes")
}

// withoutExec turns the commands that the chart prints for a pod into ones that run here.
func (k *kubelet) withoutExec(advice string) string {
	commands := regexp.MustCompile(`(?m)^  kubectl -n \S+ (exec hapax-0|delete) .*`).FindAllString(advice, -1)
	return strings.NewReplacer(
		"kubectl -n "+k.namespace+" exec hapax-0 -c hapax -- hapax",
		"HAPAX_STORE_PASSWORD=secret HAPAX_STORE=redis+cluster://"+k.address("hapax-0", "6379")+" "+harness.HapaxProgram(k.t),
		"hapax-g2-0.hapax-g2."+k.namespace+".svc:6379", k.address("hapax-g2-0", "6379"),
	).Replace(strings.Join(commands, "\n"))
}

// A group that outlives a rollback keeps its budget and its backups, and those can still be turned off.
func rollBackAGroup(k *kubelet) {
	k.do("kubectl create namespace without-pods")
	const helm, kubectl = "helm --namespace=without-pods ", "kubectl --namespace=without-pods "
	upgrade := func(set string) { k.do(helm + "upgrade hapax " + chart + " --reuse-values --set " + set) }
	wantSuspended := func(want string) {
		k.t.Helper()
		harness.WantEqual(k.t, want, k.do(kubectl+"get cronjob hapax-g2-backup --ignore-not-found -o jsonpath={.spec.suspend}"))
	}
	k.do(helm + "install hapax " + chart + " --set server.nodes=3,server.clusterEnabled=true,backup.enabled=true")
	upgrade("server.groups=2")
	k.do(helm + "rollback hapax; " + kubectl + "get statefulset/hapax-g2 poddisruptionbudget/hapax-g2")
	wantSuspended("false")

	upgrade("server.groups=2")
	upgrade("backup.enabled=false")
	wantSuspended("true")
	upgrade("backup.enabled=true")
	wantSuspended("false")
	upgrade("backup.enabled=false")
	wantSuspended("true")
	upgrade("backup.enabled=false")
	wantSuspended("") // it is gone
}

func growAndShrinkGroups(k *kubelet) {
	const secondPods = `hapax-g2-\d`
	k.do(helmInstall + " --set server.nodes=3")
	nodes := k.awaitReady(serverPods, 3)
	k.awaitReply("hapax-1", "6380", "OK", "MSET", "a", "kept", "b", "kept") // one in each half of the slots
	service := harness.NewCountingService(k.t)
	if notes := k.do(helmUpgrade + " --set server.clusterEnabled=true"); !strings.Contains(notes, "hapax-leader is gone") {
		k.t.Error(notes)
	}
	nodes = k.awaitReady(serverPods, 3, nodes...)
	k.do(helmUpgrade + k.gatewayValues(service))
	gateways := k.awaitReady(gatewayPods, 2)
	payAll := func() {
		for i := range 8 {
			key := fmt.Sprint("order-", i)
			if k.pay(gateways[i%2], key, http.StatusOK); service.RunsOf(key) != 1 {
				k.t.Errorf("%s ran again", key)
			}
		}
	}
	payAll()

	notes := k.do(helmUpgrade + " --set server.groups=2")
	second := k.awaitReady(secondPods, 3)
	nodes = k.awaitReady(serverPods, 3, nodes...) // they get cluster-join
	k.awaitReply("hapax-0", "6379", k.host("hapax-g2-2"), "CONFIG", "GET", "cluster-join")
	k.awaitEndpoints("hapax-cluster", slices.Concat(nodes, second)...)
	k.awaitReply("hapax-0", "6379", "cluster_known_nodes:6", "CLUSTER", "INFO")
	k.do(k.withoutExec(notes))
	k.awaitReply("hapax-0", "6379", "cluster_size:2", "CLUSTER", "INFO")
	payAll()

	k.do("helm $n rollback hapax; kubectl $n get statefulset/hapax-g2 service/hapax-g2 configmap/hapax-groups")
	nodes = k.awaitReady(serverPods, 3, nodes...)
	k.do(helmUpgrade + " --set server.groups=2")
	nodes = k.awaitReady(serverPods, 3, nodes...)
	k.do(k.withoutExec(k.refused(helmUpgrade+" --set server.groups=1", "they may have keys")))
	k.do(helmUpgrade + " --set server.groups=1")
	k.awaitReady(secondPods, 0)
	nodes = k.awaitReady(serverPods, 3, nodes...)
	payAll()
	if slices.ContainsFunc(gateways, func(p *pod) bool { return !p.runs() }) {
		k.t.Error("a change of the number of groups has restarted a gateway")
	}
	k.do(helmUpgrade + " --set server.clusterEnabled=false")
	k.awaitReady(serverPods, 3, nodes...)
	k.awaitReply("hapax-1", "6380", "kept", "GET", "a")
}

// backupValues makes a mirror, and returns the flag for backups that use it.
func (k *kubelet) backupValues() string {
	testserver.Need(k.t, "rclone")
	k.must(k.t, http.MethodPost, k.path("secrets"), fmt.Sprintf(`{"metadata": {"name": "rclone"}, "stringData": {"rclone.conf": "[offsite]\ntype = alias\nremote = %s\n"}}`, k.t.TempDir()))
	return " --set backup.enabled=true,backup.keepDaily=7,backup.mirror.remote=offsite:hapax,backup.mirror.secret=rclone"
}

func (k *kubelet) backUp(name string) {
	k.do("kubectl $n create job " + name + " --from=cronjob/hapax-backup")
	k.until("the backup has failed", func() bool {
		return k.find(func(p *pod) bool {
			return strings.HasPrefix(p.Metadata.Name, name) && strings.Contains(p.reported, "Succeeded")
		}) != nil
	})
}

func deleteAClaimAfterABackup(k *kubelet) {
	k.do(helmInstall + " --set backup.enabled=true,backup.keepJobSeconds=1")
	k.awaitReady(serverPods, 1)
	k.backUp("first")
	k.do("kubectl $n delete statefulset/hapax pvc/data-hapax-0")
}

func followAndRestore(k *kubelet) {
	service := harness.NewCountingService(k.t)
	values := k.gatewayValues(service) + k.backupValues() + ",store=own,backup.follow=true"
	payAfterAGeneration := func(gateway *pod, key string) {
		k.until("the mirror has no generation", func() bool {
			return gateway.second != nil && strings.Contains(gateway.second.Log.String(), "offsite:hapax: generation")
		})
		k.pay(gateway, key, http.StatusOK)
	}
	k.do(helmInstall + values + " --wait")
	gateway := k.awaitReady(gatewayPods, 1)
	payAfterAGeneration(gateway[0], "first")
	k.until("the mirror lacks the payment", k.backupPasses(gateway[0], time.Now()))

	// Only the mirror is left.
	gateway[0].second.Kill()
	k.do("helm $n uninstall hapax; kubectl $n delete pvc --all")
	k.do(helmInstall + values + ",backup.restore=mirror,backup.resume=true")
	gateway = k.awaitReady(gatewayPods, 1, gateway...)
	k.do(helmUpgrade + " --set backup.restore=,backup.resume=false")
	payAfterAGeneration(k.awaitReady(gatewayPods, 1, gateway...)[0], "first")
	harness.WantEqual(k.t, 1, service.RunsOf("first"))
}

// backupPasses returns a function that reports whether the gateway's metric shows a backup from after a moment.
func (k *kubelet) backupPasses(gateway *pod, moment time.Time) func() bool {
	return func() bool {
		sinceSeconds := time.Since(moment).Seconds()
		page := harness.Exchange(http.MethodGet, "http://"+k.address(gateway.Metadata.Name, "9090")+"/metrics", "", nil).Body
		_, value, _ := strings.Cut(page, "\nhapax_gateway_store_backup_age_seconds ")
		var ageSeconds float64
		_, err := fmt.Sscan(value, &ageSeconds)
		return err == nil && ageSeconds+1 < sinceSeconds // the metric is rounded down
	}
}

func backUpAndRestore(k *kubelet) {
	values := k.backupValues()
	k.do(helmInstall + values + " --wait")
	server := k.awaitReady(serverPods, 1)
	k.awaitReply("hapax-0", "6379", "OK", "SET", "a", "kept")
	k.backUp("first")
	k.awaitEndpoints("hapax", server...)
	k.awaitReply("hapax-0", "6379", "OK", "SET", "a", "lost")

	k.obey(k.refused(helmUpgrade+" --set backup.restore=disk", "DELETE THE STORE"))
	k.do(helmUpgrade + " --set backup.restore=disk")
	server = k.awaitReady(serverPods, 1, server...)
	k.do(helmUpgrade + " --set backup.restore=")
	k.awaitReady(serverPods, 1, server...)
	k.awaitReply("hapax-0", "6379", "kept", "GET", "a")
	k.awaitReply("hapax-0", "6379", "OK", "SET", "b", "kept")
	k.backUp("second")

	// Only the mirror is left.
	k.do("helm $n uninstall hapax; kubectl $n delete pvc --all")
	k.do(helmInstall + values + ",backup.restore=mirror,server.nodes=3")
	k.until("nothing was restored", func() bool { return k.pods["hapax-0"] != nil && k.pods["hapax-0"].runs() })
	k.do(helmUpgrade + " --set backup.restore=; kubectl $n rollout status statefulset hapax")
	k.awaitReply("hapax-2", "6380", "kept", "GET", "b")
	k.awaitReply("hapax-2", "6380", "in quarantine", "ONCE", "new", "60000")
	k.backUp("third")
}
