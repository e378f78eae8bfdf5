// Package luasuite runs the tests that the authors of Lua wrote for version 5.1.
package luasuite

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/yuin/gopher-lua/pm" // its module has Lua's own tests

	"github.com/hapaxkv/hapax/internal/lua"
)

// skipped are the files that test what a sandbox does not have.
var skipped = map[string]string{
	"all.lua":    "runs the other files",
	"api.lua":    "tests the interface of the C library",
	"attrib.lua": "tests require and package",
	"code.lua":   "tests the byte code",
	"db.lua":     "tests the library debug",
	"files.lua":  "tests the library io",
	"gc.lua":     "tests the garbage collector: weak tables, finalizers, and how often it runs",
	"main.lua":   "tests the program lua",

	"checktable.lua": "a helper of the other files",
}

// cut is a part of a file that is left out, from the first text up to the second one.
type cut struct{ from, to, why string }

const (
	noEnvironments = "Redis has neither setfenv nor getfenv"
	noDebug        = "of the library debug there is only a line number"
	noLocale       = "the locale cannot be changed"
	unsigned       = "negative numbers in another base are unsigned if a C long has 64 bits"
)

var cuts = map[string][]cut{
	"big.lua": {
		{"local longs", "require", "tests the limit of a string's length, which is the run's memory here"},
	},
	"calls.lua": {
		{"assert(debug.getinfo", "\n", noDebug},
	},
	"closure.lua": {
		{"-- tests for global environment", "-- tests for multiple yield", noEnvironments},
		{"  assert(debug.getinfo(1)", "  coroutine.yield(3)", noDebug},
		{"-- coroutine environments", "print'OK'", noEnvironments},
	},
	"constructs.lua": {
		{"  assert(debug.getinfo", "  return a,2,3", noDebug},
	},
	"errors.lua": {
		{"checkmessage(\"getmetatable(io.stdin)", "\n", "the library io is not there"},
		{"C = 0\nlocal l = debug", "-- error in error handling", noDebug},
	},
	"events.lua": {
		{"setfenv(1", "assert(getmetatable{}", noEnvironments},
		{"assert(_G == getfenv", "print'+'", noEnvironments},
		{"local _g = _G", "--[[", noEnvironments},
		{"-- testing metatables for basic", "print 'OK'", noDebug},
	},
	"literals.lua": {
		{"-- testing decimal point", "print('OK')", noLocale},
	},
	"locals.lua": {
		{"-- testing globals", "-- testing limits", noEnvironments},
	},
	"math.lua": {
		{"assert(tonumber('\\n  -10", "assert(tonumber('fFfa'", unsigned},
		{"assert(tonumber('-fffff", "assert(tonumber('ffff", unsigned},
	},
	"nextvar.lua": {
		{"local function foo ()\n  local getfenv", "print'+'", noEnvironments},
	},
	"pm.lua": {
		{"; table.insert(ret", " table.insert(ret", "an empty statement is an error in Lua 5.1"},
	},
	"strings.lua": {
		{"local locales", "print('OK')", noLocale},
	},
}

// prelude stands before each file, on its first line. It has stand-ins for what the files use
// besides the language.
const prelude = `
	print = function() end
	function require(name) assert(name == "checktable"); stat = function() end end
	local written
	io = {write = function(...) for _, s in ipairs{...} do written[#written + 1] = s end end}
	function io.output() written = {} end
	function io.close() end
	function io.tmpfile()
		written = {}
		return {write = function(_, ...) io.write(...) end, seek = function() end,
			read = function() return table.concat(written) end, close = function() return true end}
	end
	debug = {}
	function debug.getinfo()
		local _, message = pcall(error, "", 3)
		return {currentline = tonumber(message:match(":(%d+):"))}
	end
	function os.tmpname() return "name" end
	function os.remove() return true end
	function dofile() return assert(loadstring(table.concat(written)))() end
`

// TestLuasOwnTests runs all files but those in skipped.
func TestLuasOwnTests(t *testing.T) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/yuin/gopher-lua").Output()
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(out)), "_lua5.1-tests", "*.lua"))
	if err != nil || len(files) < 20 {
		t.Fatalf("%d files found, %v", len(files), err)
	}
	for _, path := range files {
		name := filepath.Base(path)
		if skipped[name] != "" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			source, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			run(t, name, without(t, string(source), cuts[name]))
		})
	}
}

// without replaces the parts that are left out by their line ends, so that lines keep their numbers.
func without(t *testing.T, source string, parts []cut) string {
	for _, c := range parts {
		start := strings.Index(source, c.from)
		size := strings.Index(source[max(start, 0)+1:], c.to) + 1
		if start < 0 || size == 0 {
			t.Fatalf("nothing to leave out: %q", c.from)
		}
		gone := source[start : start+size]
		source = source[:start] + strings.Repeat("\n", strings.Count(gone, "\n")) + source[start+size:]
	}
	return source
}

func run(t *testing.T, name, source string) {
	limits := lua.DefaultLimits
	limits.WritableGlobals = true
	m := lua.New(host{}, limits)
	if name == "big.lua" { // it yields once
		source = "local f = coroutine.wrap(function() " + source + "\nend) assert(f() == 'b' and f() == 'a')"
	}
	chunk, err := m.Compile(name, strings.ReplaceAll(prelude, "\n", " ")+source)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Run(chunk, nil, nil, discard{}); err != nil {
		t.Fatal(err)
	}
}

// host has no commands.
type host struct{}

func (host) Call([][]byte, bool) []byte              { return []byte("-ERR no commands here\r\n") }
func (host) Tick() lua.Verdict                       { return lua.GoOn }
func (host) Suspend()                                {}
func (host) Allows([][]byte) (allowed, known bool)   { return false, false }
func (host) Log(int, string)                         {}
func (host) AppendDouble(b []byte, _ float64) []byte { return b }
func (host) Seconds() float64                        { return 0 }

type discard struct{}

func (discard) Null()                   {}
func (discard) Simple(string)           {}
func (discard) Error(string)            {}
func (discard) Int(int64)               {}
func (discard) Bulk([]byte)             {}
func (discard) Array(int)               {}
func (discard) Map(int)                 {}
func (discard) Set(int)                 {}
func (discard) Double(float64)          {}
func (discard) Bool(bool)               {}
func (discard) Len() int                { return 0 }
func (discard) MoveTo([]byte)           {}
func (discard) BigNumber(string)        {}
func (discard) Verbatim(string, string) {}
