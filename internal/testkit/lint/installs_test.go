package lint

import (
	"regexp"
	"testing"
)

var installCommand = regexp.MustCompile(`\b(pip3? install|npm (install|i)|gem install|go get|cargo add|composer require|dotnet add) `)

// installedBy names the test that runs a page's commands for installing. A test with pinned versions would still pass
// when the reader gets a version that breaks the page.
var installedBy = map[string]string{
	"clients/js/README.md":           "e2e/guides.TestInstallFromGit",
	"clients/python/README.md":       "e2e/guides.TestInstallFromGit",
	"docs/brokers.md":                "e2e/guides.TestSQSConsumerPaysOnceUnderKills",
	"docs/operating/install.md":      "e2e/artefacts.TestWheel", // and the tests beside it
	"docs/reconcilers.md":            "e2e/gateway.TestReconcilerWithRandomKills",
	"examples/agent-tools/README.md": "e2e/guides.TestAgentToolsRunWithWhatThePageInstalls",
	"examples/postgres/README.md":    "e2e/guides.TestDepositIsBookedOnceUnderKills",
}

func checkInstalls(t *tree) (found []finding) {
	tests := testFunctions(t)
	for page, text := range t.docs {
		// The page for .NET says that its driver is untested.
		if page == "CHANGELOG.md" || page == "examples/dotnet/README.md" {
			continue
		}
		if command := installCommand.FindString(text); command != "" && !tests[installedBy[page]] {
			found = append(found, find(page, "no test runs its %q. Use harness.PipInstallOf or NpmInstallOf, and name the test in installedBy", command))
		}
	}
	return found
}

func TestInstallsBroken(t *testing.T) {
	provesBroken(t, checkInstalls, []broken{
		{"nothing to install", map[string]string{"a.md": "Run `npm test`."}, nil},
		{"a new page", map[string]string{"a.md": "Run `pip install mcp`."}, []string{"a.md: no test"}},
		{"a page whose test is gone", map[string]string{"docs/brokers.md": "`pip install boto3`"}, []string{"docs/brokers.md: no test"}},
	})
}
