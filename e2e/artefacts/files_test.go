//go:build artefacts && linux

package artefacts

import (
	"debug/buildinfo"
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestEachFileHasAChecksum(t *testing.T) {
	t.Parallel()
	checked := shell(t, releaseDir, manual(t, "Check the files")[0])
	for _, file := range released(t, "hapax*") {
		harness.WantText(t, "sha256sum", checked, filepath.Base(file)+": OK")
	}
}

// The binaries for macOS cannot run here, but all binaries say what they were built for, and from which modules.
func TestBinariesMatchTheirArchivesAndTheSBOM(t *testing.T) {
	t.Parallel()
	var sbom struct {
		Packages []struct{ Name, VersionInfo string }
	}
	harness.WantEqual(t, nil, json.Unmarshal(harness.Read(t, released(t, "*.spdx.json")[0]), &sbom))
	listed := map[string]bool{}
	for _, p := range sbom.Packages {
		listed[p.Name+" "+p.VersionInfo] = true
	}
	for _, archive := range released(t, "hapax-*.tar.gz") {
		dir := t.TempDir()
		harness.OutputOf(t, nil, "tar", "-xzf", archive, "-C", dir, "--strip-components", "1")
		for _, program := range []string{"hapax", "hapax-server"} {
			info, settings := buildOf(t, filepath.Join(dir, program))
			harness.WantText(t, program, archive, "-"+settings["GOOS"]+"-"+settings["GOARCH"]+".tar.gz")
			for _, module := range info.Deps {
				if !listed[module.Path+" "+module.Version] {
					t.Errorf("the SBOM lacks %s %s of %s", module.Path, module.Version, program)
				}
			}
		}
	}
}

func buildOf(t *testing.T, program string) (info *buildinfo.BuildInfo, settings map[string]string) {
	t.Helper()
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	settings = map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	return info, settings
}

func TestHelmChart(t *testing.T) {
	t.Parallel()
	harness.WantText(t, "the chart", harness.OutputOf(t, nil, "helm", "template", released(t, "hapax-chart-*")[0]), "hapax:"+releasedVersion(t))
}
