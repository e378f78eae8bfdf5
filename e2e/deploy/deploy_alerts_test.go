package deploy

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

const (
	serverAlerts  = "../deploy/alerts.yaml"
	gatewayAlerts = "../deploy/gateway-alerts.yaml"
)

func TestAlertsFireWhenTheyShould(t *testing.T) {
	t.Parallel()
	promtool := testserver.Need(t, "promtool")
	harness.OutputOf(t, nil, promtool, "check", "config", "../deploy/prometheus.yaml")
	for _, rules := range []string{serverAlerts, gatewayAlerts} {
		cases := filepath.Join("testdata", filepath.Base(rules))
		if testsize.Long() { // promtool evaluates each rule for each minute of a case
			harness.OutputOf(t, nil, promtool, "test", "rules", cases)
		}
		for _, alert := range regexp.MustCompile(`- alert: (\w+)`).FindAllSubmatch(harness.Read(t, rules), -1) {
			if !strings.Contains(string(harness.Read(t, cases)), fmt.Sprintf("%q", alert[1])) {
				t.Errorf("no test makes %s fire", alert[1])
			}
		}
	}
}

func TestAlertsAreSilentOnHealthyGroups(t *testing.T) {
	t.Parallel()
	port := testserver.FreePort(t)
	harness.NewGroups(t, []int{1}).Add(1, "--metrics-port", port)
	for _, name := range []string{"hapax_cluster_slots_unserved", "hapax_cluster_groups_silent"} {
		harness.WaitForPage(t, "http://127.0.0.1:"+port+"/metrics", "\n"+name+" 0")
	}
	wantNoAlert(t, "127.0.0.1:"+port)
}

// machineMetrics depend on the speed or the disk of the machine that runs the test.
var machineMetrics = regexp.MustCompile(`^hapax_(cluster_disk_slow|cluster_node_behind_records|(gateway_store_)?disk_(free_bytes|warning_percent))`)

// wantNoAlert scrapes the nodes of one job, and checks that no alert would fire if their metrics stayed so for an hour.
func wantNoAlert(t *testing.T, targets ...string) {
	t.Helper()
	wantSilentRules(t, serverAlerts, "hapax_alarm", targets...)
}

// wantSilentRules is wantNoAlert for any file of rules. Each target must have the given metric.
func wantSilentRules(t *testing.T, file, metric string, targets ...string) {
	t.Helper()
	rules, _ := filepath.Abs(file)
	ruleText := string(harness.Read(t, rules))
	test := fmt.Sprintf("rule_files: [%q]\ntests:\n- interval: 1m\n  promql_expr_test: [{expr: ALERTS, eval_time: 1h}]\n  input_series:\n", rules)
	sample := regexp.MustCompile(`(?m)^(hapax_\w+)(?:\{(.*)\})? (\S+)$`)
	for _, target := range targets {
		page := harness.Exchange(http.MethodGet, "http://"+target+"/metrics", "", nil).Body
		harness.WantText(t, "the metrics of "+target, page, metric)
		for _, m := range sample.FindAllStringSubmatch(page, -1) {
			if strings.Contains(ruleText, m[1]) && !machineMetrics.MatchString(m[1]) {
				test += fmt.Sprintf("  - {series: '%s{instance=%q,%s}', values: '%s'}\n", m[1], target, m[2], strings.Repeat(" "+m[3], 60))
			}
		}
	}
	harness.OutputOf(t, nil, testserver.Need(t, "promtool"), "test", "rules", harness.SaveFile(t, "healthy.yaml", test))
}

// A query with a wrong name or label is no error in Prometheus. It is only empty for ever.
func TestGatewayAlertsAndDashboardFindTheirSeries(t *testing.T) {
	t.Parallel()
	prometheus := testserver.Need(t, "prometheus")
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(service.Close)
	admin := "127.0.0.1:" + testserver.FreePort(t)
	certs, secure := harness.NewCertificates(t), httptest.NewTLSServer(service.Config.Handler)
	t.Cleanup(secure.Close)
	secureCA := harness.SaveFile(t, "ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})))
	g := harness.StartGateway(t, "--admin", admin, "--dir", "data", "--config", harness.WriteRoutes(t,
		"upstream: '"+secure.URL+"', scope: shared, reconcile: /reconcile, upstream-ca: '"+secureCA+
			"', upstream-cert: '"+certs.Path("client.crt")+"', upstream-key: '"+certs.Path("client.key")+"'",
		"upstream: '"+service.URL+"', path: /hook, webhook: github, secret-env: SECRET, inbox: true, order-by: 'body:id'"))
	for _, path := range []string{"/pay", "/hook"} {
		if status, body := harness.Post(g.URL()+path, "first"); status/100 != 2 {
			t.Fatalf("%s: %d %s", path, status, body)
		}
	}

	harness.OutputOf(t, nil, harness.HapaxProgram(t), "server", "backup", filepath.Join(g.Dir, "data"), t.TempDir())

	dir, port := t.TempDir(), testserver.FreePort(t)
	harness.CreateFile(t, filepath.Join(dir, "prometheus.yml"),
		"scrape_configs: [{job_name: gateway, scrape_interval: 1s, static_configs: [{targets: ['"+admin+"']}]}]")
	p := harness.StartWebProgram(t, dir, port, prometheus, "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address=127.0.0.1:"+port)
	for _, query := range gatewayQueries(t) {
		harness.WaitFor(t, func() bool { return findsSeries(p, query) }, "no series for "+query)
	}
}

// gatewayQueries returns the dashboard's queries, and the selectors in the alerts, which are empty as a whole while all is well.
func gatewayQueries(t *testing.T) []string {
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	text := strings.NewReplacer("$job", "gateway", "$__rate_interval", "1m").Replace(string(harness.Read(t, "../deploy/grafana/gateway.json")))
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("%d panels, %v", len(dashboard.Panels), err)
	}
	queries := regexp.MustCompile(`hapax_gateway_\w+(\{.*?\})?`).FindAllString(string(harness.Read(t, gatewayAlerts)), -1)
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	return queries
}

func findsSeries(prometheus *harness.WebProgram, query string) bool {
	res, err := harness.WebClient.Get(prometheus.URL() + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return false
	}
	defer res.Body.Close()
	var answer struct{ Data struct{ Result []any } }
	return json.NewDecoder(res.Body).Decode(&answer) == nil && len(answer.Data.Result) > 0
}
