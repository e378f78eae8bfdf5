package core

import (
	"encoding/json"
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
)

const gatewayAlerts = "../deploy/gateway-alerts.yaml"

func TestGatewayAlertsFireWhenTheyShould(t *testing.T) {
	t.Parallel()
	const cases = "testdata/gateway-alerts.yaml"
	promtool := testserver.Need(t, "promtool")
	harness.OutputOf(t, nil, promtool, "check", "config", "../deploy/prometheus.yaml")
	harness.OutputOf(t, nil, promtool, "test", "rules", cases)
	for _, alert := range regexp.MustCompile(`- alert: (\w+)`).FindAllSubmatch(harness.Read(t, gatewayAlerts), -1) {
		if !strings.Contains(string(harness.Read(t, cases)), fmt.Sprintf("%q", alert[1])) {
			t.Errorf("no test makes %s fire", alert[1])
		}
	}
}

// A query with a wrong name or label is no error in Prometheus. It is only empty for ever.
func TestGatewayAlertsAndDashboardFindTheirSeries(t *testing.T) {
	t.Parallel()
	prometheus := testserver.Need(t, "prometheus")
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(service.Close)
	admin := "127.0.0.1:" + testserver.FreePort(t)
	g := harness.StartGateway(t, "--admin", admin, "--dir", "data", "--config", harness.WriteRoutes(t,
		"upstream: '"+service.URL+"', scope: shared, reconcile: /reconcile",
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
	queries := regexp.MustCompile(`hapax_\w+(\{.*?\})?`).FindAllString(string(harness.Read(t, gatewayAlerts)), -1)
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
