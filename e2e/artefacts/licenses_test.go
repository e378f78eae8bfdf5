//go:build artefacts && linux

package artefacts

import (
	"bytes"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// This matches more spellings than tools/licenses.sh, so that a new module with an unusual one fails the test.
var licenseName = regexp.MustCompile(`(?i)^([a-z_-]+[_-]|un)?(licen[cs]es?|notices?|copying|copyright|patents)(-\w+)?(\.txt|\.md|\.rst)?$`)

// licensesOf returns the files with the licenses and notices of each module that Go has recorded in a program.
func licensesOf(t *testing.T, program string) []string {
	t.Helper()
	info, _ := buildOf(t, program)
	list := []string{"go", "-C", "..", "list", "-m", "-f", "{{.Dir}}"}
	for _, module := range info.Deps {
		list = append(list, module.Path)
	}
	files := []string{"../LICENSE"}
	for dir := range strings.SplitSeq(harness.OutputOf(t, nil, list...), "\n") {
		before := len(files)
		harness.WantEqual(t, nil, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() && licenseName.MatchString(entry.Name()) {
				files = append(files, path)
			}
			return err
		}))
		if len(files) == before {
			t.Errorf("%s has no license", dir)
		}
	}
	return files
}

func TestProgramsComeWithTheLicensesOfTheirModules(t *testing.T) {
	t.Parallel()
	check := func(artefact, license, bin string) {
		text := harness.Read(t, license)
		for _, file := range slices.Concat(licensesOf(t, bin+"/hapax"), licensesOf(t, bin+"/hapax-server")) {
			if !bytes.Contains(text, harness.Read(t, file)) {
				t.Errorf("%s lacks %s", filepath.Base(artefact), file)
			}
		}
	}
	for _, file := range released(t, "*.tar.gz") {
		dir := t.TempDir()
		harness.OutputOf(t, nil, "tar", "-xzf", file, "-C", dir, "--strip-components", "1")
		check(file, dir+"/LICENSE", dir)
	}
	for _, file := range released(t, "*.deb") {
		root := t.TempDir()
		harness.OutputOf(t, nil, "dpkg-deb", "--extract", file, root)
		check(file, root+"/usr/share/doc/hapax/copyright", root+"/usr/bin")
	}
	for _, file := range released(t, "hapax-image-*") {
		root := pullImage(t, nil, "docker-archive:"+file).root
		check(file, root+"/LICENSE", root+"/usr/local/bin")
	}
}

// They contain no code of others.
func TestTheChartAndTheLibrariesComeWithOurLicense(t *testing.T) {
	t.Parallel()
	ours := strings.TrimSpace(string(harness.Read(t, "../LICENSE")))
	for _, file := range slices.Concat(released(t, "*.tgz"), released(t, "*.crate")) {
		harness.WantText(t, file, harness.OutputOf(t, nil, "tar", "-xzOf", file, "--wildcards", "*/LICENSE"), ours)
	}
	for _, file := range slices.Concat(released(t, "*.whl"), released(t, "*.jar")) {
		harness.WantText(t, file, harness.OutputOf(t, nil, "unzip", "-p", file, "*/LICENSE"), ours)
	}
}
