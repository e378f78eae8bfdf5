package lint

import (
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"
	"testing"
)

// allowed says which package below internal/ may import which, by their names, for production code. Imports
// go one way: from the packages that answer clients down to those that store bytes. A
// package that is missing here fails the test, so that every new package gets its place on
// purpose.
var allowed = map[string][]string{
	"slot":       {},
	"slotmap":    {},
	"op":         {},
	"journal":    {},
	"idem":       {},
	"claim":      {},
	"resp":       {},
	"rdb":        {"op"},
	"clock":      {},
	"cpus":       {},
	"rawio":      {},
	"memlimit":   {"clock"},
	"budget":     {},
	"alarm":      {},
	"vfs":        {},
	"netpoll":    {"clock"},
	"config":     {"quotes", "resp", "secretenv", "spelling", "textfile"},
	"secretenv":  {"textfile"},
	"glob":       {},
	"lua":        {},
	"quotes":     {},
	"textfile":   {},
	"spelling":   {},
	"progname":   {},
	"hostpath":   {"datadir"},
	"subcommand": {"backup", "cli", "demo", "fromrdb", "tordb", "tool", "engine", "snapshotter", "datadir", "hostpath", "shard", "snapshot", "rdb", "journal", "op", "clock", "glob", "memlimit", "vfs"},
	"release":    {},
	"systemd":    {},
	"tlsconn":    {"clock"},
	"wal":        {"budget", "vfs", "journal"},
	"acl":        {"glob", "quotes", "textfile"},
	"arena":      {},
	"keyhash":    {},
	"multiset":   {},
	"pack":       {},
	"tree":       {"arena", "pack"},
	"coll":       {"arena", "pack", "tree", "keyhash", "op"},
	"shard":      {"slotmap", "results", "arena", "tree", "coll", "keyhash", "multiset", "slot", "op", "journal", "idem", "claim"},
	"hub":        {"glob", "journal", "resp"},
	"functions":  {"lua", "resp", "shard"},
	"command":    {"slotmap", "cause", "alarm", "results", "functions", "lua", "acl", "glob", "hub", "latency", "tracking", "shard", "op", "idem", "claim", "resp", "slot", "journal", "rdb"},
	"tracking":   {"shard", "slot", "journal", "resp"},
	"results":    {"vfs", "idem", "claim"},
	"resultset":  {"results", "shard", "vfs"},
	"snapshot":   {"results", "op", "vfs", "wal", "journal"},
	"auditfile":  {"datadir", "op", "vfs", "journal", "clock"},
	"replica":    {"shard", "wal", "journal", "op", "vfs", "clock"},
	"storelog":   {"replica", "shard", "wal", "journal", "clock"},
	"datadir":    {"shard", "results", "replica", "snapshot", "wal", "journal", "op", "vfs"},
	"tordb":      {"slot", "results", "functions", "lua", "tool", "rdb", "shard", "snapshot", "journal", "op", "idem"},
	"space":      {"budget", "resultset", "storelog", "shard", "wal", "vfs"},
	"mover":      {"budget", "resultset", "results", "space", "storelog", "throttle", "shard", "clock", "vfs"},
	"throttle":   {"clock", "cpus"},
	"engine":     {"slotmap", "purge", "repair", "cause", "snapshotter", "transfer", "mover", "space", "datadir", "storelog", "cpus", "resultset", "budget", "results", "replica", "shard", "keyhash", "wal", "journal", "snapshot", "op", "slot", "vfs", "clock"},
	"tool":       {"slotmap", "datadir", "results", "wal", "journal", "snapshot", "op", "idem", "claim", "vfs", "slot", "auditfile"},
	"backup":     {"slotmap", "datadir", "budget", "tool", "results", "replica", "wal", "journal", "snapshot", "op", "vfs"},
	"fromrdb":    {"functions", "rdb", "shard", "snapshot", "keyhash", "op", "vfs"},
	"loglevel":   {},
	"latency":    {},
	"metrics":    {"cause", "alarm", "command"},
	"prestop":    {"clock", "command"},
	"tlsfiles":   {"config", "textfile", "loglevel"},
	"health":     {"config", "tlsfiles", "resp"},
	"cli":        {"health", "quotes", "resp", "secretenv"},
	"demo":       {"tool", "resp", "vfs"},
	"keywatch":   {"shard"},
	"buffers":    {},
	"tally":      {"command", "latency", "shard", "clock"},
	"scripts":    {"functions", "lua", "command", "shard", "resp", "loglevel"},
	"groups":     {"throttle", "slotmap", "command", "engine", "shard", "journal", "budget"},
	"session":    {"slotmap", "snapshotter", "alarm", "results", "buffers", "tally", "scripts", "keywatch", "functions", "lua", "acl", "command", "hub", "latency", "tracking", "quotes", "engine", "shard", "journal", "resp", "auditfile", "loglevel"},
	"transport":  {"rawio", "cpus", "session", "buffers", "tlsconn", "command", "journal", "netpoll", "clock", "loglevel"},
	"server":     {"groups", "clock", "cause", "snapshotter", "alarm", "acl", "hub", "transport", "latency", "session", "command", "engine", "shard", "journal", "auditfile", "loglevel"},
	"lint":       {},
	"sqltable":   {},
	"sqlstore":   {"leader", "operation", "sqltable"},
	"leader":     {"slot"},
	"digest":     {},
	"stored":     {},
	"operation":  {"leader", "stored"},
	"httpop":     {"compat", "digest", "leader", "operation", "stored"},
	"compat":     {"leader", "operation", "stored"},
	"app":        {"memlimit", "slotmap", "alarm", "systemd", "glob", "httpop", "operation", "compat", "digest", "spelling", "textfile", "stored", "leader"}, // clients of the server, for cmd/hapax
	"peers":      {"rawio", "clock", "vfs"},
	"node":       {"slotmap", "transfer", "datadir", "alarm", "command", "engine", "replica", "peers", "hub", "journal", "vfs", "clock"},
	"program":    {"slotmap", "memlimit", "snapshotter", "datadir", "acl", "all", "auditfile", "backup", "subcommand", "hostpath", "clock", "command", "config", "cpus", "engine", "glob", "health", "journal", "loglevel", "metrics", "node", "peers", "prestop", "quotes", "release", "replica", "server", "session", "shard", "spelling", "systemd", "textfile", "tlsfiles", "tool", "vfs"},
	"transcript": anything,
	"sim":        anything,

	"clienttest":    {}, // has only tests
	"operationtest": {}, // has only tests

	"cause":       {},
	"snapshotter": {"cause", "mover", "space", "storelog", "resultset", "replica", "datadir", "results", "snapshot", "shard", "keyhash", "wal", "journal", "op", "budget", "throttle", "clock", "vfs"},
	"purge":       {"transfer", "snapshotter", "cause", "mover", "space", "storelog", "resultset", "datadir", "results", "snapshot", "shard", "wal", "clock", "vfs"},
	"repair":      {"transfer", "snapshotter", "cause", "mover", "space", "storelog", "resultset", "replica", "shard", "budget", "clock"},
	"transfer":    {"mover", "cause", "snapshotter", "space", "storelog", "resultset", "replica", "datadir", "results", "snapshot", "shard", "journal", "op", "budget", "clock", "vfs"},

	"clustertest": anything,
	"commandtest": anything,
	"releases":    anything,
	"routertest":  anything,
	"streamtest":  anything,
	"testserver":  {"pace"},
	"pace":        {},
	"paced":       anything,
	"steered":     anything,
	"testcert":    {},
	"testsize":    {},
	"residue":     {"results", "vfs"},
	"vfstest":     {"vfs"},
}

// anything is for packages that only tests import. They may import all others.
var anything = []string{"*"}

// importers restricts who may import a package, if the table above is not enough. nil means
// "only tests". Public packages may import from internal/ only the packages that name them
// here.
var importers = map[string][]string{
	"sqltable":   {"dedup", "httpidem", "audit", "internal/clientkit/sqlstore", "internal/app/*", "internal/app/inbox/*", "internal/app/store/*", "internal/app/store/*/*"}, // the same SQL for all packages that use a table
	"sqlstore":   {"dedup", "httpidem", "internal/app/store/postgres"},
	"leader":     {".", "dedup", "httpidem", "internal/clientkit/*", "internal/app/*", "internal/app/inbox/*", "internal/app/store/*", "internal/app/store/*/*", "internal/app/gateway/delivery"},
	"progname":   {"cmd/hapax", "internal/*", "internal/*/*"},
	"alarm":      {"internal/*", "internal/*/*", "internal/app/store/hapax"},
	"digest":     {".", "dedup", "httpidem", "audit", "internal/clientkit/httpop", "internal/app/*", "cmd/hapax", "internal/app/gateway/settings", "internal/app/gateway/reconcile", "internal/app/inbox/intakelog", "internal/app/gateway/attempt", "internal/app/gateway/delivery"},
	"operation":  {".", "hapaxtest", "dedup", "httpidem", "internal/clientkit/*", "internal/app/*", "internal/app/store/*", "internal/app/routing/registry", "internal/app/gateway/attempt", "internal/app/gateway/reconcile", "internal/app/gateway/delivery"},
	"httpop":     {"httpidem", "internal/app/*", "internal/app/gateway/settings", "internal/app/gateway/attempt", "internal/app/gateway/reconcile", "internal/app/gateway/delivery"},
	"compat":     {"httpidem", "internal/clientkit/httpop", "internal/app/*", "internal/app/store/*", "internal/app/gateway/reconcile", "internal/app/gateway/delivery"},
	"stored":     {".", "httpidem", "internal/clientkit/*", "internal/app/*", "internal/app/store/*", "cmd/hapax", "internal/app/gateway/attempt", "internal/app/gateway/grpcstatus", "internal/app/gateway/delivery"},
	"app":        {"cmd/hapax", "internal/app/*", "internal/app/gateway/*", "internal/app/routing/*", "internal/app/inbox/*", "internal/app/store/*", "internal/app/store/*/*"},
	"program":    {"slotmap", "cmd/server", "cmd/hapax", "internal/testkit/pace/paced"},
	"config":     {"internal/program", "internal/server/tlsfiles", "internal/server/health"},
	"node":       {"internal/program"},
	"transcript": nil,
	"sim":        nil,
	"tool":       {"internal/program", "internal/tool/*"},
	"tordb":      {"internal/tool/subcommand"},
	"backup":     {"internal/program", "internal/tool/subcommand"},
	"fromrdb":    {"internal/tool/subcommand"},
	"lint":       nil,

	"clustertest": nil,
	"commandtest": nil,
	"releases":    nil,
	"routertest":  nil,
	"streamtest":  nil,
	"testserver":  {"internal/testkit/testserver/steered", "internal/testkit/commandtest"},
	"steered":     nil,
	"pace":        {"internal/testkit/pace/paced", "internal/testkit/testserver"},
	"paced":       nil,
	"testcert":    nil,
	"residue":     nil,
	"testsize":    {"internal/testkit/commandtest", "internal/app/store/storetest"},
	"vfstest":     {"internal/testkit/testserver/steered"},
}

// libraries are the modules that the root module may use, and where.
var libraries = map[string][]string{
	"github.com/klauspost/compress/zstd":  {"internal/snapshot/results", "internal/tool/backup"},
	"github.com/klauspost/compress/s2":    {"internal/snapshot/results"},
	"github.com/tidwall/redcon":           {"internal/resp"},
	"github.com/rabbitmq/amqp091-go":      {"examples/rabbitmq"},
	"github.com/redis/go-redis/*":         {".", "hapaxtest", "httpidem", "internal/clientkit/*", "internal/app/store/hapax", "internal/app/store/hapax/*", "examples/*", "examples/internal/process"},
	"github.com/redis/go-redis/*/logging": {"cmd/hapax"},
	"github.com/jackc/pgx/v5":             {"internal/app/store/postgres", "internal/app/store/postgres/*"},
	"github.com/jackc/pgx/v5/*":           {"internal/app/store/postgres", "internal/app/store/postgres/*"},
	"github.com/spf13/cobra":              {"cmd/hapax"},
	"github.com/spf13/pflag":              {"cmd/hapax"},
	"golang.org/x/term":                   {"cmd/hapax", "internal/tool/cli"},
	"golang.org/x/crypto/x509roots/*":     {"cmd/hapax"},
	"github.com/prometheus/*/*":           {"internal/server/metrics", "internal/app/gateway"},
	"github.com/prometheus/*/*/*":         {"internal/server/metrics", "internal/app/gateway"},
	"golang.org/x/sys/unix":               {"internal/base/rawio", "internal/node/peers", "internal/shard/arena", "internal/base/systemd", "internal/base/vfs", "internal/transport/netpoll", "internal/transport", "internal/server", "internal/base/clock", "internal/program", "internal/app/gateway/upstream"},
	"go.etcd.io/raft/v3":                  {"internal/replica"},
	"go.etcd.io/raft/v3/*":                {"internal/node/peers", "internal/replica", "internal/engine", "internal/node"},
	"google.golang.org/protobuf/*":        {"internal/node/peers", "internal/replica"},
	"google.golang.org/protobuf/*/*":      {"internal/node/peers"},
	"google.golang.org/protobuf/*/*/*":    {}, // the well-known types, in tests
	"github.com/stretchr/testify/*":       {"internal/app/store/storetest", "internal/testkit/routertest"},
	"go.yaml.in/yaml/*":                   {"internal/app/gateway/settings"},
	"go.opentelemetry.io/otel/*":          {"internal/app/gateway", "internal/app/gateway/tracing"},
	"go.opentelemetry.io/otel/semconv/*":  {"internal/app/gateway", "internal/app/gateway/tracing"},
	"go.opentelemetry.io/otel":            {"internal/app/gateway/tracing"},
	"go.opentelemetry.io/otel/sdk/*":      {"internal/app/gateway/tracing"},
	"go.opentelemetry.io/otel/*/otlp/*":   {"internal/app/gateway/tracing"},
	"go.opentelemetry.io/otel/*/otlp/*/*": {"internal/app/gateway/tracing"},
	"go.opentelemetry.io/otel/sdk/*/*":    nil, // for tests
	"github.com/go-logr/logr":             {"internal/app/gateway/tracing"},
	"github.com/go-logr/logr/funcr":       {"internal/app/gateway/tracing"},
	"github.com/go-jose/go-jose/*":        {"internal/app/gateway/caller"},
	"github.com/go-jose/go-jose/*/jwt":    {"internal/app/gateway/caller"},
	"github.com/cespare/xxhash/*":         {"internal/tool/backup"},
	"github.com/anishathalye/porcupine":   {"internal/testkit/sim"},
}

// nestedModules have their own go.mod, which says what they may import.
var nestedModules = []string{"e2e", "bench", "tools", "conformance", "httpidem/frameworks"}

func inNestedModule(dir string) bool {
	return slices.ContainsFunc(nestedModules, func(m string) bool {
		return dir == m || strings.HasPrefix(dir, m+"/")
	})
}

// among reports whether dir matches one of the patterns.
func among(patterns []string, dir string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, _ := path.Match(pattern, dir)
		return ok
	})
}

func checkImports(t *tree) []finding {
	var out []finding
	for _, s := range t.sources {
		if inNestedModule(s.dir) {
			continue
		}
		for _, spec := range s.file.Imports {
			target, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				continue // the compiler reports this
			}
			if why := refuseImport(s, target); why != "" {
				out = append(out, find(s.at(spec.Pos()), "%s", why))
			}
		}
	}
	return out
}

// refuseImport returns why s may not import target, or "".
func refuseImport(s *source, target string) string {
	if below, ok := strings.CutPrefix(target, modulePath+"/internal/"); ok {
		if strings.HasPrefix(below, "command/") && path.Dir(s.dir) == "internal/command" && s.dir != "internal/command/all" && !s.isTest() {
			return "a family of commands may not import another: what they share is in internal/command"
		}
		return refuseInternal(s, tableName(below))
	}
	if !strings.Contains(target, ".") || strings.HasPrefix(target, modulePath) {
		return "" // the standard library, or a public package of ours
	}
	for pattern, dirs := range libraries {
		if ok, _ := path.Match(pattern, target); ok {
			if s.isTest() || among(dirs, s.dir) {
				return ""
			}
			return target + " may be imported by " + strings.Join(append(dirs, "tests"), ", ") + " only"
		}
	}
	return target + " is not among the libraries that the server may use"
}

func refuseInternal(s *source, name string) string {
	if s.isTest() {
		return ""
	}
	if who, restricted := importers[name]; restricted && !among(who, s.dir) {
		return name + " may not be imported here"
	}
	from := s.internalPackage()
	switch {
	case strings.HasPrefix(s.dir, "cmd/"), among(importers[name], s.dir):
		return ""
	case from == "":
		return "a public package imports " + name
	case from == name:
		return ""
	}
	may, listed := allowed[from]
	if !listed || slices.Contains(may, name) || slices.Contains(may, "*") {
		return "" // checkImportTable reports packages that are not listed
	}
	return from + " may not import " + name
}

// checkImportTable checks that the table lists exactly the packages that exist.
func checkImportTable(t *tree) []finding {
	present := map[string]bool{}
	for _, s := range t.sources {
		if name := s.internalPackage(); name != "" {
			present[name] = true
		}
	}
	var out []finding
	for name := range present {
		if _, ok := allowed[name]; !ok {
			out = append(out, find(name, "the import table has no row for this package"))
		}
	}
	for name := range allowed {
		if !present[name] {
			out = append(out, find(name, "the import table has a row for a package that is gone"))
		}
	}
	sort.Slice(out, func(i, j int) bool { return out[i] < out[j] })
	return out
}

func TestImportsBroken(t *testing.T) {
	pkg := func(name string, imports ...string) string {
		text := "package " + name + "\n"
		for _, i := range imports {
			text += "import _ \"" + i + "\"\n"
		}
		return text
	}
	in := func(name string) string { return modulePath + "/internal/" + name }
	provesBroken(t, checkImports, []broken{
		{"log imports keyspace", map[string]string{
			"internal/wal/a.go": pkg("wal", in("base/vfs"), in("shard")),
		}, []string{"internal/wal/a.go:3: wal may not import shard"}},
		{"handlers import the server", map[string]string{
			"internal/command/a.go":      pkg("command", in("server")),
			"internal/command/a_test.go": pkg("command", in("server")),
		}, []string{"internal/command/a.go:2: "}},
		{"family imports family", map[string]string{
			"internal/command/keys/a.go":      pkg("keys", in("command"), in("command/strs")),
			"internal/command/keys/a_test.go": pkg("keys", in("command/strs")),
			"internal/command/all/a.go":       pkg("all", in("command/strs")),
		}, []string{"internal/command/keys/a.go:3: a family"}},
		{"config outside the daemon", map[string]string{
			"internal/server/a.go":  pkg("server", in("server/config")),
			"internal/program/a.go": pkg("program", in("server/config"), in("server")),
		}, []string{"internal/server/a.go:2: config may not be imported here"}},
		{"public package", map[string]string{
			"client/a.go": pkg("client", in("resp")),
			"dedup/a.go":  pkg("dedup", in("sqltable"), in("resp")),
		}, []string{"client/a.go:2: a public package imports resp", "dedup/a.go:3: a public package imports resp"}},
		{"clients and the server stay apart", map[string]string{
			"internal/app/ops/a.go": pkg("ops", in("app/store"), in("clientkit/stored"), in("idem")),
			"cmd/server/a.go":       pkg("main", in("app/ops")),
		}, []string{"cmd/server/a.go:2: app may not be imported here", "internal/app/ops/a.go:4: app may not import idem"}},
		{"a driver outside its store's folder", map[string]string{
			"internal/app/console/a.go": pkg("console", "github.com/redis/go-redis/v9"),
			"internal/app/store/a.go":   pkg("store", "github.com/jackc/pgx/v5"),
		}, []string{"internal/app/console/a.go:2: ", "internal/app/store/a.go:2: "}},
		{"library in the wrong place", map[string]string{
			"internal/server/a.go": pkg("server", "github.com/tidwall/redcon"),
			"internal/resp/a.go":   pkg("resp", "github.com/tidwall/redcon"),
			"internal/shard/a.go":  pkg("shard", "github.com/stretchr/testify/require"),
		}, []string{"internal/server/a.go:2: ", "internal/shard/a.go:2: "}},
		{"unknown library", map[string]string{
			"internal/wal/op/a_test.go": pkg("op", "example.com/fast/json"),
		}, []string{"internal/wal/op/a_test.go:2: example.com/fast/json is not among"}},
	})
	t.Run("unplaced package", func(t *testing.T) {
		files := map[string]string{"internal/gossip/a.go": pkg("gossip")}
		for name := range allowed {
			if name != "clock" {
				files["internal/"+name+"/a.go"] = pkg(name)
			}
		}
		provesBroken(t, checkImportTable, []broken{{"both ways", files, []string{
			"clock: the import table has a row",
			"gossip: the import table has no row",
		}}})
	})
}
