//go:build integration

package gateway

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const apacheModules = "/usr/lib/apache2/modules/"

// phpShop answers each run with another text.
const phpShop = `<?php
if (isset($_SERVER['HTTP_BUSY'])) {
    header('Retry-After: 1', true, 503);
}
echo bin2hex(random_bytes(8));`

func startApache(t *testing.T) *harness.WebProgram {
	php, _ := filepath.Glob(apacheModules + "libphp*.so")
	if len(php) == 0 {
		t.Fatal("this test needs the package libapache2-mod-php")
	}
	dir, port := t.TempDir(), testserver.FreePort(t)
	config := fmt.Sprintf(`LoadModule mpm_prefork_module %[1]smod_mpm_prefork.so
		LoadModule authz_core_module %[1]smod_authz_core.so
		LoadModule php_module %s
		Listen 127.0.0.1:%s
		DocumentRoot %q
		ServerName localhost
		User nobody
		Group nogroup
		PidFile pid
		ErrorLog /dev/stderr
		SetHandler application/x-httpd-php`, apacheModules, php[0], port, dir)
	for name, text := range map[string]string{"apache.conf": config, "pay.php": phpShop} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(filepath.Dir(dir), 0o755); err != nil { // the workers are another user
		t.Fatal(err)
	}
	// Apache signals its whole process group. With NO_DETACH it has a group of its own, but does not fork.
	p := harness.StartWebProgram(t, dir, port, testserver.Need(t, "apache2"), "-d", dir, "-f", "apache.conf", "-DNO_DETACH")
	t.Cleanup(func() { p.Stop(syscall.SIGTERM) }) // so that its workers end too
	return p
}

func TestApacheRecipe(t *testing.T) {
	t.Parallel()
	apache := startApache(t)
	recipe := harness.GuideBlock(t, recipesPage, "yaml", 0, "127.0.0.1:8000", apache.Addr)
	for name, c := range map[string]struct {
		config      string
		retryStatus int
		warns       bool
	}{
		"the recipe":  {recipe, http.StatusOK, false},
		"a proxy":     {strings.Replace(recipe, "none", "no-retries", 1), http.StatusConflict, false},
		"the default": {strings.Replace(recipe, "upstream-proxy: none", "", 1), http.StatusConflict, true},
	} {
		g := harness.StartGateway(t, "--config", harness.SaveFile(t, "gateway.yaml", c.config))
		header := http.Header{"Idempotency-Key": {"a"}, "Authorization": {"Bearer ann"}, "Busy": {"yes"}}
		first := harness.Exchange(http.MethodPost, g.URL()+"/pay.php", "", header)
		header.Del("Busy")
		retry := harness.Exchange(http.MethodPost, g.URL()+"/pay.php", "", header)
		if first.Status != http.StatusServiceUnavailable || retry.Status != c.retryStatus {
			t.Errorf("%s: got %v, then %v", name, first, retry)
		}
		if replay := harness.Exchange(http.MethodPost, g.URL()+"/pay.php", "", header); retry.Status == http.StatusOK && replay != retry {
			t.Errorf("%s: got %v, then %v", name, retry, replay)
		}
		g.AwaitLog("status=503")
		if strings.Contains(g.Log.String(), "A proxy is between") != c.warns {
			t.Errorf("%s: the log is\n%s", name, g.Log)
		}
	}
}
