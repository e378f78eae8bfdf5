package lint

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// nestedModules have their own go.mod, which says what they may import.
var nestedModules = []string{"e2e", "bench", "tools", "conformance", "httpidem/frameworks"}

func inNestedModule(dir string) bool { return within(dir, nestedModules...) }

// shared are the folders that both the server and its clients import.
var shared = []string{"internal/base", "internal/slotmap", "internal/sqltable", "internal/shard/slot"}

// serverLibraries are all that the server may import of other modules. CONTRIBUTING.md gives the reason for each.
var serverLibraries = []string{
	"golang.org/x/sys", "golang.org/x/term", "github.com/tidwall/redcon", "github.com/prometheus", "go.etcd.io/raft",
	"google.golang.org/protobuf", "github.com/klauspost/compress", "github.com/cespare/xxhash", "golang.org/x/text",
	"github.com/coreos/go-systemd", "github.com/dustin/go-humanize",
}

// drivers says which folders of internal/app may import a driver, or a backend that has one.
var drivers = map[string][]string{
	"github.com/redis/go-redis":   {"internal/app/store/hapax"},
	"github.com/jackc/pgx":        {"internal/app/store/postgres"},
	"internal/app/store/hapax":    {"internal/app/store/hapax", "internal/app/store/open"},
	"internal/app/store/postgres": {"internal/app/store/postgres", "internal/app/store/open"},
}

const profiling = "internal/base/profiling"

func isServer(dir string) bool {
	return within(dir, "internal", "cmd/server") && !within(dir, "internal/app", "internal/clientkit")
}

// layers gives each folder below one parent the number of its layer, from the lowest.
type layers map[string]int

const architecture = "ARCHITECTURE.md"

var layersBlock = regexp.MustCompile("(?s)```layers\n(.*?)```")

// readLayers returns the lists of ARCHITECTURE.md by their parents.
func readLayers(t *tree) map[string]layers {
	lists := map[string]layers{}
	parent, level := "", 0
	for _, block := range layersBlock.FindAllStringSubmatch(t.docs[architecture], -1) {
		for word := range strings.FieldsSeq(block[1]) {
			switch {
			case strings.HasSuffix(word, "/"):
				parent, level = word, 0
				lists[parent] = layers{}
			case word == "<":
				level++
			default:
				lists[parent][parent+word] = level
			}
		}
	}
	return lists
}

// folderOf returns the nearest listed folder that contains dir, or "".
func (l layers) folderOf(dir string) string {
	for ; dir != "."; dir = path.Dir(dir) {
		if _, listed := l[dir]; listed {
			return dir
		}
	}
	return ""
}

func checkImports(t *tree) []finding {
	lists := readLayers(t)
	out := checkLayersAreComplete(t, lists)
	for _, s := range t.sources {
		if s.isTest() || inNestedModule(s.dir) {
			continue
		}
		for _, spec := range s.file.Imports {
			if why := refuseImport(lists, s.dir, strings.Trim(spec.Path.Value, `"`)); why != "" {
				out = append(out, find(s.at(spec.Pos()), "%s", why))
			}
		}
	}
	return out
}

// checkLayersAreComplete checks that each list has exactly the folders that exist.
func checkLayersAreComplete(t *tree, lists map[string]layers) (out []finding) {
	for parent, list := range lists {
		for folder := range list {
			if !t.files[folder] {
				out = append(out, find(architecture, "the layers have %s, which is gone", folder))
			}
		}
		for _, s := range t.production() {
			if strings.HasPrefix(s.dir, parent) && isServer(s.dir) == isServer(parent) && list.folderOf(s.dir) == "" {
				out = append(out, find(s.path, "give this folder a layer in %s", architecture))
			}
		}
	}
	return out
}

// refuseImport returns why the package in from may not import target, or "".
func refuseImport(lists map[string]layers, from, target string) string {
	to, ours := strings.CutPrefix(target, modulePath)
	if ours {
		to = path.Clean("." + to)
	}
	for driver, homes := range drivers {
		if within(to, driver) && within(from, "internal/app") && !within(from, homes...) {
			return "a driver stays in its folder: use internal/app/store"
		}
	}
	switch {
	case to == "net/http/pprof" && from != profiling, to == profiling && from != "internal/program" && from != "internal/app/gateway/process":
		return "only our binaries may link net/http/pprof, through " + profiling + ": it adds pages to http.DefaultServeMux"
	case ours:
		return refuseOurs(lists, from, to)
	case isServer(from) && strings.Contains(to, ".") && !within(to, serverLibraries...):
		return to + " is not among the libraries that the server may use"
	}
	return ""
}

func refuseOurs(lists map[string]layers, from, to string) string {
	switch {
	case onlyForTests(to):
		return "only tests may import " + to
	case from == "cmd/hapax": // it is both the server and its clients
		return ""
	case isServer(from) && !isServer(to):
		return "the server imports no client"
	case !isServer(from) && isServer(to) && !within(to, shared...):
		return "clients import no server"
	case within(to, "internal/app") && !within(from, "internal/app"):
		return "only cmd/hapax imports internal/app"
	case path.Dir(from) == "internal/command" && path.Dir(to) == "internal/command" && from != "internal/command/all":
		return "a family of commands may not import another: what they share is in internal/command"
	}
	for _, list := range lists {
		upper, lower := list.folderOf(from), list.folderOf(to)
		if upper != "" && lower != "" && upper != lower && list[upper] <= list[lower] {
			return upper + " may not import " + lower + ": see the layers in " + architecture
		}
	}
	return ""
}

func TestImportsBroken(t *testing.T) {
	const list = "```layers\ninternal/ base < acl wal\n  < shard < command\ninternal/app/ inbox < store < inbox/log\n```"
	// sample returns a tree with these layers, in which one package has one import.
	sample := func(dir, target, want string) broken {
		files := map[string]string{architecture: list}
		for folder := range strings.FieldsSeq("base acl wal shard command app/inbox/log app/store") {
			files["internal/"+folder+"/doc.go"] = "package p"
		}
		if within(target, "internal") {
			target = modulePath + "/" + target
		}
		files[dir+"/a.go"] = "package p\nimport _ \"" + target + "\""
		files[dir+"/a_test.go"] = files[dir+"/a.go"]
		if want == "" {
			return broken{dir + " imports " + target, files, nil}
		}
		return broken{dir + " imports " + target, files, []string{dir + "/a.go" + want}}
	}
	provesBroken(t, checkImports, []broken{
		sample("internal/shard/new", "internal/wal/op", ""),
		sample("internal/app/inbox/log", "internal/app/store", ""),
		sample("internal/command/all", "internal/command/strs", ""),
		sample("dedup", "internal/base/clock", ""),
		sample("internal/wal/op", "internal/shard/slot", ":2: internal/wal may not import internal/shard"),
		sample("internal/wal", "internal/acl", ":2: internal/wal may not import internal/acl"),
		sample("internal/app/inbox", "internal/app/store", ":2: internal/app/inbox may not"),
		sample("internal/command/keys", "internal/command/strs", ":2: a family"),
		sample("internal/app/store", "internal/wal", ":2: clients import no server"),
		sample("dedup", "internal/shard", ":2: clients import no server"),
		sample("dedup", "internal/app/store", ":2: only cmd/hapax"),
		sample("cmd/server", "internal/app/store", ":2: the server imports no client"),
		sample("internal/wal", modulePath, ":2: the server imports no client"),
		sample("internal/wal", "internal/base/vfs/vfstest", ":2: only tests"),
		sample("internal/wal", "example.com/json", ":2: example.com/json is not among"),
		sample("internal/app/store", "github.com/jackc/pgx/v5", ":2: a driver"),
		sample("internal/app/inbox/log", "internal/app/store/postgres/inbox", ":2: a driver"),
		sample("httpidem", "net/http/pprof", ":2: only our binaries"),
		sample("internal/base/clock", profiling, ":2: only our binaries"),
		sample("internal/gossip", "internal/base", ": give this folder a layer"),
		{"a folder is gone", map[string]string{architecture: "```layers\ninternal/ base\n```"}, []string{architecture + ": the layers have"}},
	})
}
