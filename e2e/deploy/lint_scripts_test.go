package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// Each linter is a script that prints its arguments and fails. `make lint` runs the real ones.
func TestANewScriptIsLintedWithoutBeingListed(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	harness.OutputOf(t, nil, "sh", "-ec", `cp -R ../tools "$0"; cd "$0"; git init -q; mkdir -p clients/js/node_modules clients/python
		echo 'echo python' >clients/python/check.sh; echo 'echo "$PWD"' >tools/test-cache.sh; chmod +x clients/python/check.sh`, root)
	const older = "e2e/python/relay.py"
	linterOf := map[string]string{
		"e2e/python/new.py": "python", "e2e/node/new.js": "eslint", "new folder/a.mts": "prettier", "docs/a.rb": "rubocop",
		"a.php": "phpcs", "e2e/a.rs": "rustfmt", "deploy/no-suffix": "shellcheck", older: "python",
	}
	linters := map[string]string{}
	for file, linter := range linterOf {
		harness.WantEqual(t, nil, os.MkdirAll(filepath.Dir(root+"/"+file), 0o755))
		harness.WriteText(t, root+"/"+file, "#!/bin/sh\n")
		linters[linter] = `printf '` + linter + ` %s\n' "$@"; false`
	}
	output, ok := inCheckout([]string{withPrograms(t, linters)}, root+"/tools/lint-scripts.sh")
	harness.WantEqual(t, false, ok)
	for file, linter := range linterOf {
		if linted := strings.Contains(output, linter+" ./"+file+"\n"); linted != (file != older) {
			t.Errorf("%s is linted: %t\n%s", file, linted, output)
		}
	}
}
