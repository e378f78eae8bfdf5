package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const gatewayAlerts = "../deploy/gateway-alerts.yaml"

// createFile also creates the directory, and returns name.
func createFile(t *testing.T, name, text string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	writeText(t, name, text)
	return name
}

func TestGatewayAlertsFireWhenTheyShould(t *testing.T) {
	t.Parallel()
	const cases = "testdata/gateway-alerts.yaml"
	promtool := testserver.Need(t, "promtool")
	outputOf(t, nil, promtool, "check", "config", "../deploy/prometheus.yaml")
	outputOf(t, nil, promtool, "test", "rules", cases)
	for _, alert := range regexp.MustCompile(`- alert: (\w+)`).FindAllSubmatch(read(t, gatewayAlerts), -1) {
		if !strings.Contains(string(read(t, cases)), fmt.Sprintf("%q", alert[1])) {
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
	g := startGateway(t, "--admin", admin, "--dir", "data", "--config", writeRoutes(t,
		"upstream: '"+service.URL+"', scope: shared, reconcile: /reconcile",
		"upstream: '"+service.URL+"', path: /hook, webhook: github, secret-env: SECRET, inbox: true, order-by: 'body:id'"))
	for _, path := range []string{"/pay", "/hook"} {
		if status, body := post(g.url()+path, "first"); status/100 != 2 {
			t.Fatalf("%s: %d %s", path, status, body)
		}
	}

	outputOf(t, nil, hapaxProgram(t), "server", "backup", filepath.Join(g.dir, "data"), t.TempDir())

	dir, port := t.TempDir(), testserver.FreePort(t)
	createFile(t, filepath.Join(dir, "prometheus.yml"),
		"scrape_configs: [{job_name: gateway, scrape_interval: 1s, static_configs: [{targets: ['"+admin+"']}]}]")
	p := startWebProgram(t, dir, port, prometheus, "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address=127.0.0.1:"+port)
	for _, query := range gatewayQueries(t) {
		waitFor(t, func() bool { return findsSeries(p, query) }, "no series for "+query)
	}
}

// gatewayQueries returns the dashboard's queries, and the selectors in the alerts, which are empty as a whole while all is well.
func gatewayQueries(t *testing.T) []string {
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	text := strings.NewReplacer("$job", "gateway", "$__rate_interval", "1m").Replace(string(read(t, "../deploy/grafana/gateway.json")))
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("%d panels, %v", len(dashboard.Panels), err)
	}
	queries := regexp.MustCompile(`hapax_\w+(\{.*?\})?`).FindAllString(string(read(t, gatewayAlerts)), -1)
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	return queries
}

func findsSeries(prometheus *webProgram, query string) bool {
	res, err := webClient.Get(prometheus.url() + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return false
	}
	defer res.Body.Close()
	var answer struct{ Data struct{ Result []any } }
	return json.NewDecoder(res.Body).Decode(&answer) == nil && len(answer.Data.Result) > 0
}
