package tordb

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/redisversion"
	"github.com/hapaxkv/hapax/internal/lua"
	"github.com/hapaxkv/hapax/internal/lua/functions"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/rdb"
)

// Finding is something that the user must know about a library.
type Finding struct {
	Library string
	Text    string // continues a sentence that begins with the library
	Loss    bool   // the library is left out, or will not work as it did
}

// mostTokens is how long a library can be without reaching a limit of Lua's own compiler. The lowest limit is a jump
// over 131,071 instructions.
const mostTokens = 100_000

// porting is one library on its way to the servers of a dialect.
type porting struct {
	name     string
	to       *server
	findings []Finding
}

// port returns the text that the servers of a dialect get. That is "" if they would not start with the library.
func port(l *shard.Library, d rdb.Dialect) (code string, _ []Finding) {
	p := porting{name: l.Name, to: &servers[d]}
	outline, err := lua.OutlineOf(l.Code)
	if err != nil {
		p.lose("is left out, because it does not compile: %v", err)
		return "", p.findings
	}
	if code = p.loadable(l.Code, &outline); code != "" {
		p.checkGlobals(&outline)
		p.checkCommands(&outline)
	}
	return code, p.findings
}

func (p *porting) note(format string, args ...any) {
	p.findings = append(p.findings, Finding{p.name, fmt.Sprintf(format, args...), false})
}

func (p *porting) lose(format string, args ...any) {
	p.findings = append(p.findings, Finding{p.name, fmt.Sprintf(format, args...), true})
}

// loadable returns the text in a form that the server loads, or "".
func (p *porting) loadable(code string, o *lua.Outline) string {
	loading := functions.Observe(code)
	switch {
	case p.to.valkey && loading.Logs:
		p.lose("is left out, because it calls redis.log while it loads, and Valkey 9.1 crashes then. Remove the call, or use --for redis-8.8")
		return ""
	case p.to.valkey && strings.Contains(code, "\x00"):
		p.lose(`is left out, because Valkey 9.1 ends its text at a zero byte. Write \0 in its place, or use --for redis-8.8`)
		return ""
	case loading.Recurses:
		p.lose("is left out, because its calls nest thousands of levels deep while it loads. Use a loop")
		return ""
	case o.Globals["server"] && slices.Contains(p.to.lacksGlobals, "server"):
		var ok bool
		if code, ok = lua.RenameGlobal(code, "server", "redis"); !ok {
			p.lose("is left out, because Redis lacks the variable server, and a local variable hides redis. Rename that one, or use --for valkey-9.1")
			return ""
		}
		delete(o.Globals, "server")
		p.note("now uses redis in place of server, which Redis lacks")
	}
	if o.Tokens > mostTokens {
		p.lose("is so large that the other server may not compile it, and then does not start. Try FUNCTION LOAD there first")
	}
	return code
}

var luaName = regexp.MustCompile(`\w+`)

// hiddenWords returns the words in the strings of a library that can run them as code, or look them up as variables.
func hiddenWords(o *lua.Outline) []string {
	if !o.Globals["_G"] && !o.Globals["load"] && !o.Globals["loadstring"] {
		return nil
	}
	return append(luaName.FindAllString(strings.Join(slices.Concat(slices.Concat(o.Calls...), o.Strings), " "), -1), o.Fields...)
}

func (p *porting) checkGlobals(o *lua.Outline) {
	hidden := hiddenWords(o)
	for _, name := range p.to.lacksGlobals {
		if o.Globals[name] {
			p.lose("uses the variable %s, which %s lacks. Change the library, or choose another server with --for", name, p.to.name)
		} else if slices.Contains(hidden, name) {
			p.lose("may use the variable %s through _G or loadstring, which %s lacks. Change the library, or choose another server with --for", name, p.to.name)
		}
	}
	if slices.Contains(o.Fields, "REDIS_VERSION") || slices.Contains(o.Fields, "REDIS_VERSION_NUM") {
		p.note("reads the version of Redis, which is %s in Hapax, unless you set redis-version", redisversion.Default)
	}
}

// checkCommands looks for commands and options that the server lacks. A string outside of the calls can be an option
// of any of them. In a library that computes commands, it can be a command too.
func (p *porting) checkCommands(o *lua.Outline) {
	hidden := hiddenWords(o)
	loose := map[string]bool{}
	for _, word := range slices.Concat(o.Strings, hidden) {
		loose[strings.ToUpper(word)] = true
	}
	computes := o.ComputesCommands || slices.Contains(hidden, "call") || slices.Contains(hidden, "pcall")
	found := map[string]bool{}
	for line := range strings.FieldsFuncSeq(p.to.lacksCommands, func(c rune) bool { return c == '\n' || c == ',' }) {
		line = strings.TrimSpace(line)
		command, option, _ := strings.Cut(line, " ")
		for _, call := range o.Calls {
			has := func(word string) bool { return strings.EqualFold(word, option) }
			if strings.EqualFold(call[0], command) && (option == "" || loose[option] || slices.ContainsFunc(call[1:], has)) {
				found[line] = true
			}
		}
		if computes && loose[command] && (option == "" || loose[option]) {
			found[line] = true
		}
	}
	for _, call := range slices.Sorted(maps.Keys(found)) {
		p.lose("calls %s, which fails in %s. Change the library, or choose another server with --for", call, p.to.name)
	}
	if computes {
		p.note("gets names of commands while it runs. Check that %s has them", p.to.name)
	}
}
