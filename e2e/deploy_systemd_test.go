package e2e

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestSystemdUnits(t *testing.T) {
	t.Parallel()
	analyze := need(t, "systemd-analyze", requireSystemd)
	server, err := serverBinary()
	if err != nil {
		t.Fatal(err)
	}
	// systemd-analyze looks for the programs, but only in the system's directories.
	built := strings.NewReplacer("=hapax-server ", "="+server+" ", "=hapax gateway", "="+hapaxProgram(t)+" gateway")
	dir, args := t.TempDir(), []string{"verify"}
	for _, unit := range []string{"hapax.service", "hapax-gateway.service", "hapax-gateway.socket"} {
		args = append(args, createFile(t, filepath.Join(dir, unit), built.Replace(string(read(t, "../deploy/systemd/"+unit)))))
	}
	// A wrong setting is only a warning, and the machine's own units may have warnings too.
	if out, err := exec.Command(analyze, args...).CombinedOutput(); err != nil || strings.Contains(string(out), "hapax") {
		t.Errorf("%v\n%s", err, out)
	}
}

// The example of the packages is valid, also with the route in its comment.
func TestGatewayExampleFile(t *testing.T) {
	t.Parallel()
	dir, text := t.TempDir(), string(read(t, "../deploy/gateway.yaml"))
	secret := createFile(t, filepath.Join(dir, "secret"), webhookSecret)
	all := strings.Replace(regexp.MustCompile(`(?m)^  # `).ReplaceAllString(text, "  "), "/etc/hapax/stripe.secret", secret, 1)
	for _, text := range []string{text, all} {
		file := createFile(t, filepath.Join(dir, "gateway.yaml"), text)
		if _, out := runHapax(t, nil, "gateway", "--config", file, "--check-config"); out != validConfiguration {
			t.Errorf("%s\n%s", out, text)
		}
	}
}
