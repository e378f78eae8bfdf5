package command

import "strings"

// This file parses the Syntax of a command into the nested arguments of COMMAND DOCS. The
// notation is that of Redis's documentation:
//
//	name          an argument
//	WORD          a literal word; what follows it belongs to it
//	[ ... ]       optional
//	< a | b >     one of; [ a | b ] is the same, optional
//	x [x ...]     x, once or more; also of several: key value [key value ...]
//	< ... > ...   the group, once or more

// SyntaxArg is one argument as COMMAND DOCS describes it.
type SyntaxArg struct {
	Name, Kind, Token  string
	KeySpec            int // which of the row's key specifications has it; -1 for none
	Optional, Multiple bool
	MultipleToken      bool        // the token repeats with it
	Args               []SyntaxArg // of "oneof" and "block"
}

// ParseSyntax parses the Syntax of the command. An invalid notation yields a wrong result,
// but never a panic. The test of the table finds such mistakes.
func (row *Command) ParseSyntax() []SyntaxArg {
	p := syntaxParser{words: syntaxWords(row.Syntax)}
	args, _ := p.sequence()
	position := 1 + strings.Count(row.full, "|")
	for i := range args {
		row.markKeys(&args[i], &position)
		if args[i].Optional || args[i].Multiple {
			break // the arguments that follow have no fixed position
		}
	}
	setKinds(row, args)
	return args
}

// syntaxWords splits a Syntax into words and brackets.
func syntaxWords(syntax string) []string {
	for _, bracket := range []string{"[", "]", "<", ">"} {
		syntax = strings.ReplaceAll(syntax, bracket, " "+bracket+" ")
	}
	return strings.Fields(syntax)
}

type syntaxParser struct {
	words []string
}

// peek returns the next word, or "" at the end.
func (p *syntaxParser) peek() string {
	if len(p.words) == 0 {
		return ""
	}
	return p.words[0]
}

func (p *syntaxParser) take() string {
	w := p.peek()
	if len(p.words) > 0 {
		p.words = p.words[1:]
	}
	return w
}

// sequence parses up to the end of an alternative. repeats is true if it ended in "..." and
// this does not belong to a group before it.
func (p *syntaxParser) sequence() (args []SyntaxArg, repeats bool) {
	afterGroup := false
	for {
		switch w := p.peek(); {
		case w == "" || w == "|" || w == "]" || w == ">":
			return args, repeats
		case w == "...":
			p.take()
			if afterGroup {
				last := &args[len(args)-1]
				last.Multiple, last.MultipleToken = true, last.Token != ""
			}
			repeats = !afterGroup
		case w == "[" || w == "<":
			p.take()
			afterGroup = w == "<"
			group, groupRepeats := p.group(w == "[")
			if tail := len(args) - len(group.members()); groupRepeats && tail >= 0 && sameNames(args[tail:], group.members()) {
				args = append(args[:tail], repeated(args[tail:]))
				break
			}
			group.Multiple = group.Multiple || groupRepeats
			args = append(args, group)
		case w == strings.ToUpper(w):
			p.take()
			rest, restRepeats := p.sequence()
			return append(args, withToken(w, rest)), restRepeats
		default:
			args = append(args, SyntaxArg{Name: p.take(), Kind: "string", KeySpec: -1})
			afterGroup = false
		}
	}
}

// group parses the alternatives after an opening bracket. repeats is true if there is only
// one alternative and it ended in "...".
func (p *syntaxParser) group(optional bool) (group SyntaxArg, repeats bool) {
	var choices []SyntaxArg
	for {
		args, choiceRepeats := p.sequence()
		choice := single(args)
		closed := p.take() != "|"
		if closed && len(choices) == 0 {
			choice.Optional = choice.Optional || optional
			return choice, choiceRepeats
		}
		choice.Multiple = choice.Multiple || choiceRepeats
		choices = append(choices, choice)
		if closed {
			break
		}
	}
	return SyntaxArg{Name: groupName(choices), Kind: "oneof", KeySpec: -1, Optional: optional, Args: choices}, false
}

// single turns a sequence into one argument. Several arguments become a block.
func single(args []SyntaxArg) SyntaxArg {
	if len(args) == 1 {
		return args[0]
	}
	return SyntaxArg{Name: groupName(args), Kind: "block", KeySpec: -1, Args: args}
}

// repeated is single for arguments that may be given several times.
func repeated(args []SyntaxArg) SyntaxArg {
	arg := single(append([]SyntaxArg(nil), args...))
	arg.Multiple = true
	return arg
}

// withToken puts a literal word in front of the arguments that belong to it.
func withToken(token string, rest []SyntaxArg) SyntaxArg {
	name := strings.ToLower(token)
	switch {
	case len(rest) == 0:
		return SyntaxArg{Name: name, Kind: "pure-token", Token: token, KeySpec: -1}
	case len(rest) == 1 && rest[0].Token == "":
		rest[0].Token = token
		return rest[0]
	}
	if of, ok := groupNames[token]; ok {
		name = of
	}
	return SyntaxArg{Name: name, Kind: "block", Token: token, KeySpec: -1, Args: rest}
}

// members returns the arguments within a bracket, to compare them with those in front of
// the bracket.
func (a *SyntaxArg) members() []SyntaxArg {
	if a.Kind == "block" && a.Token == "" {
		return a.Args
	}
	return []SyntaxArg{*a}
}

func sameNames(a, b []SyntaxArg) bool {
	for i := range a {
		if a[i].Name != b[i].Name {
			return false
		}
	}
	return len(a) == len(b)
}

// groupNames maps a group to the name that Redis gives it. The key is the literal word before
// the group, or the name of its first member. Tools show these names.
var groupNames = map[string]string{
	"nx": "condition", "gt": "comparison", "byscore": "sortby", "min": "where", "sum": "aggregate", "ifeq-value": "condition", "float": "increment", "seconds": "expiration", "async": "flush-type", "normal": "client-type",
	"nosave": "save-selector", "timeout": "unblock-type", "on": "action", "module-name": "filterby",
	"libname": "attr", "protover": "arguments", "key": "data", "parameter": "data",
	"ip:port": "filter", "client-id": "new-format", "begin": "action", "claim": "action", "yes": "skipme",
	"start": "range", "end": "end-unit-block", "byte": "unit", "and": "operation",
	"GET": "get-block", "SET": "set-block", "INCRBY": "incrby-block", "wrap": "overflow-block",
	"get-block": "operation", "overflow-block": "write", "set-block": "write-operation",
}

func groupName(args []SyntaxArg) string {
	if len(args) == 0 {
		return ""
	}
	if name, ok := groupNames[args[0].Name]; ok {
		return name
	}
	names := make([]string, len(args))
	for i := range args {
		names[i] = args[i].Name
	}
	return strings.Join(names, "-")
}

// markKeys assigns key specifications to arguments at fixed positions, and advances the
// position.
func (row *Command) markKeys(a *SyntaxArg, position *int) {
	switch a.Kind {
	case "oneof":
		*position++
	case "block":
		for i := range a.Args {
			row.markKeys(&a.Args[i], position)
		}
	default:
		for i := range row.Keys {
			k := &row.Keys[i]
			first, last := k.Begin, k.Last
			if k.Counted {
				first, last = k.Begin+1, -1
			}
			if *position >= first && (last < 0 || *position <= last) && (*position-first)%k.Step == 0 {
				a.Kind, a.KeySpec = "key", i
			}
		}
		*position++
	}
}

// argKinds maps names of arguments to their types. All other arguments are strings.
var argKinds = map[string]string{
	"pattern": "pattern", "float": "double", "score": "double", "unix-time-seconds": "unix-time", "unix-time-milliseconds": "unix-time",
}

func init() {
	for name := range strings.FieldsSeq("seconds milliseconds count cursor index index1 index2 db destination-db " +
		"ttl-ms limit window-ms lease-ms retain-ms grace-ms cost increment decrement start end offset protover version client-id numreplicas " +
		"numlocal timeout min-match-len maxage numkeys integer ifdeq-digest ifdne-digest bit timeout-ms weight") {
		argKinds[name] = "integer"
	}
}

func setKinds(row *Command, args []SyntaxArg) {
	for i := range args {
		a := &args[i]
		setKinds(row, a.Args)
		if a.Token == "STORE" { // the last specification finds it
			a.Kind, a.KeySpec = "key", len(row.Keys)-1
		}
		for j := range row.Keys {
			if word := row.Keys[j].Keyword; word != "" && a.Token == word {
				key := a
				if a.Kind == "block" {
					key = &a.Args[0]
				}
				key.Kind, key.KeySpec = "key", j
			}
		}
		if a.Kind != "string" {
			continue
		}
		if kind, ok := argKinds[a.Name]; ok {
			a.Kind = kind
		}
		if a.Name == "increment" && row.full == "incrbyfloat" {
			a.Kind = "double"
		}
		if a.Name == "value" && row.DocGroup == "bitmap" {
			a.Kind = "integer"
		}
	}
}
