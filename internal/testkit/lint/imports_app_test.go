package lint

import (
	"path"
	"strconv"
	"strings"
	"testing"
)

// allowedInApp says which package below internal/app may import which, by their paths from there. Imports go from what a
// person or a request meets, over the store, to the rules of the inbox. A row for a package comes before that for its folder.
var allowedInApp = map[string][]string{
	"console":          {"routing", "routing/registry", "inboxops", "store", "store/open", "inbox", "ops"},
	"inboxops":         {"routing", "routing/registry", "webhook", "inbox/intakelog", "store", "inbox", "ops"},
	"clusterops":       {"store"},
	"webhookdemo":      {"gateway", "gateway/settings", "webhook", "store", "store/open"},
	"gateway":          {"gateway/*", "routing", "routing/registry", "webhook", "inbox/intakelog", "store", "inbox"},
	"gateway/*":        {"gateway/*", "routing", "routing/registry", "webhook", "jsonfield", "store", "inbox"},
	"routing/registry": {"routing", "store", "inbox"},
	"routing":          {"webhook", "inbox"},
	"webhook":          {"jsonfield"},
	"jsonfield":        {},
	"inbox/intakelog":  {"store"},
	"store/open":       {"store/migrate", "store/hapax", "store/postgres", "store"},
	"store/migrate":    {"store", "inbox", "ops"},
	"store/hapax":      {"store/hapax/inbox", "store", "inbox", "ops"},
	"store/postgres":   {"store/postgres/inbox", "store", "inbox", "ops"},
	"store":            {"inbox", "ops"},
	"store/hapax/*":    {"inbox"},
	"store/postgres/*": {"inbox"},
	"store/storetest":  {"store", "inbox", "ops"},
	"inbox":            {},
	"ops":              {},
	"probe":            {},
	"pemfile":          {},
	"termtext":         {},
}

// basicInApp know nothing of the others, and all may import them.
var basicInApp = []string{"pemfile", "termtext"}

func checkAppImports(t *tree) []finding {
	var out []finding
	for _, s := range t.production() {
		from, inApp := strings.CutPrefix(s.dir, "internal/app/")
		if !inApp {
			continue
		}
		may, listed := allowedInApp[from]
		if !listed {
			may, listed = allowedInApp[path.Dir(from)+"/*"]
		}
		if !listed {
			out = append(out, find(s.path, "the import table of internal/app has no row for this package"))
			continue
		}
		for _, spec := range s.file.Imports {
			target, _ := strconv.Unquote(spec.Path.Value) // the compiler reports an error
			if to, ok := strings.CutPrefix(target, modulePath+"/internal/app/"); ok && !among(may, to) && !among(basicInApp, to) {
				out = append(out, find(s.at(spec.Pos()), "%s may not import %s", from, to))
			}
		}
	}
	return out
}

func TestAppImportsBroken(t *testing.T) {
	imports := func(to string) string { return "package p\nimport _ \"" + modulePath + "/internal/app/" + to + "\"\n" }
	provesBroken(t, checkAppImports, []broken{
		{"downwards", map[string]string{
			"internal/app/gateway/new/a.go":     imports("store"),
			"internal/app/inbox/intakelog/a.go": imports("store"),
			"internal/app/probe/a.go":           imports("termtext"),
			"internal/app/inbox/a_test.go":      imports("store"),
		}, nil},
		{"upwards, or around the store", map[string]string{
			"internal/app/store/a.go":                imports("gateway/settings"),
			"internal/app/store/postgres/inbox/a.go": imports("store"),
			"internal/app/gateway/a.go":              imports("store/postgres/inbox"),
		}, []string{"internal/app/store/a.go:2: store may not", "internal/app/store/postgres/inbox/a.go:2: ", "internal/app/gateway/a.go:2: "}},
		{"an operator's tool needs the gateway", map[string]string{
			"internal/app/console/a.go":  imports("gateway"),
			"internal/app/inboxops/a.go": imports("gateway/settings"),
			"internal/app/routing/a.go":  imports("gateway/settings"),
		}, []string{"internal/app/console/a.go:2: ", "internal/app/inboxops/a.go:2: ", "internal/app/routing/a.go:2: "}},
		{"unplaced package", map[string]string{"internal/app/mail/a.go": "package mail\n"}, []string{"internal/app/mail/a.go: the import table"}},
	})
}
