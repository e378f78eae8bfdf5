package kubernetes

import (
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The pods that share the store's disk have one level: the store, the backup job, and the job that mounts the backup disk.
func TestChartGivesOneSELinuxLevelToADisk(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		values, flag, level string
		pods                int
	}{
		{"gateway-three-nodes", "--namespace=shop", `s0:c\d+,c\d+`, 3},
		{"gateway-own", "--set=backup.seLinuxLevel=s0:c7", "s0:c7", 3},
		{"one-node", "--set=backup.seLinuxLevel=none", ".*", 0},
		{"one-node", "--api-versions=security.openshift.io/v1", ".*", 0},
		{"one-node", "--set=backup.follow=true", ".*", 0},
	} {
		text := harness.OutputOf(t, nil, testserver.Need(t, "helm"), "template", "shop", chart, valuesFlag(c.values), "--set=backup.enabled=true", c.flag)
		levels := regexp.MustCompile(`seLinuxOptions: \{level: "`+c.level+`"`).FindAllString(text, -1)
		if len(levels) != c.pods || len(slices.Compact(levels)) > 1 {
			t.Errorf("%s with %s: %q", c.values, c.flag, levels)
		}
	}
}

func TestChartFollowsTheLogInTheStoresPod(t *testing.T) {
	t.Parallel()
	for _, values := range []string{"gateway-one-node", "gateway-own"} {
		var args []string
		for _, m := range renderChart(t, valuesFlag(values), "--set=backup.enabled=true,backup.follow=true,backup.every=1h30m,backup.keepDaily=7") {
			containers := m.Spec.Template.Spec.Containers
			if m.Kind == "StatefulSet" {
				args = containers[1].Args
			} else if len(containers) > 1 || strings.HasSuffix(m.Kind, "Job") {
				t.Errorf("%s makes backups too", m.Metadata.Name)
			}
		}
		data, command := t.TempDir(), []string{harness.HapaxProgram(t), "server"}
		mounts := strings.NewReplacer("/data", data, "/backup", t.TempDir())
		for _, arg := range args {
			command = append(command, mounts.Replace(arg))
		}
		harness.Start(t, data)
		backup := &harness.WebProgram{Server: &harness.Server{T: t}, Dir: data, Command: command}
		backup.Launch()
		backup.AwaitLog("following the log")
		harness.WantEqual(t, 0, backup.Stop(syscall.SIGTERM))
	}
}
