package guides

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestGatewayWithTheSendersPackages(t *testing.T) {
	t.Parallel()
	service := harness.StartService(t, "node")
	hexKey := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(hexKey, fmt.Appendf(nil, "ADYEN_KEY=\"%X\"\r\n", harness.WebhookSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	routes := []string{fmt.Sprintf("upstream: %q, path: /adyen, webhook: adyen, id-version: 1, secret-file: %q", service.URL(), hexKey)}
	for _, sender := range []string{"stripe", "github", "standard", "shopify", "slack", "twilio"} {
		routes = append(routes, fmt.Sprintf("upstream: %q, path: /%s, webhook: %[2]s, secret-env: SECRET, inbox: false", service.URL(), sender))
	}
	harness.WithNodePackages(t, sendersDir, "gateway_senders.js", harness.StartGateway(t, "--config", harness.WriteRoutes(t, routes...)))
}

// The gateway's clock cannot be moved, so the events are an hour old when they arrive, and tolerance lets them in.
func TestSendersPackagesAcceptLateEventsFromTheInbox(t *testing.T) {
	t.Parallel()
	port := testserver.FreePort(t)
	var routes []string
	for _, sender := range []string{"stripe", "slack", "standard"} {
		routes = append(routes, fmt.Sprintf("upstream: 'http://127.0.0.1:%s', path: /%s, webhook: %[2]s, secret-env: SECRET, inbox: true, tolerance: 2h", port, sender))
	}
	harness.WithNodePackages(t, sendersDir, "inbox_late.js", harness.StartGateway(t, "--config", harness.WriteRoutes(t, routes...)), port)
}

func TestSendersPackagesAcceptEitherSecretOfARotation(t *testing.T) {
	t.Parallel()
	port := testserver.FreePort(t)
	var routes []string
	for _, sender := range []string{"stripe", "standard"} {
		routes = append(routes, fmt.Sprintf("upstream: 'http://127.0.0.1:%s', path: /%s, webhook: %[2]s, secret-env: SECRET, inbox: true", port, sender))
	}
	harness.WithNodePackages(t, sendersDir, "inbox_rotation.js", harness.StartGateway(t, "--config", harness.WriteRoutes(t, routes...)), port)
}
