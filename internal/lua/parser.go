package lua

import (
	"slices"
	"strings"
)

// Limits of Lua 5.1 for one function.
const (
	mostNested   = 200
	mostLocals   = 200
	mostCaptured = 60
)

// parser makes the tree of a chunk by recursive descent.
type parser struct {
	lexer
	f     *function
	level int // of nested statements and expressions
	texts map[string]*text

	onGlobal func(name string, at int) // if not nil, it gets each use of a global variable, with its offset in the source
}

// parse returns the tree of a chunk, or panics with a syntaxError.
func parse(name, source string, pace *pacer) *function { return newParser(name, source, pace).chunk() }

func newParser(name, source string, pace *pacer) *parser {
	p := &parser{lexer: lexer{name: name, s: source, line: 1, pacer: pace}, texts: map[string]*text{}}
	if strings.HasPrefix(source, "#!") { // a first line such as #!lua is for the system
		for p.i < len(source) && source[p.i] != '\n' {
			p.i++
		}
	}
	return p
}

func (p *parser) chunk() *function {
	p.f = &function{vararg: true, usesDots: true}
	p.next()
	p.f.body = p.block()
	p.expect(tokEOF)
	return p.f
}

// constantText returns the same object for the same string, so that tables find it faster.
func (p *parser) constantText(s string) *text {
	t := p.texts[s]
	if t == nil {
		t = constant(s)
		p.texts[t.s] = t
	}
	return t
}

func (p *parser) enter() {
	if p.level++; p.level > mostNested {
		p.fail("", "chunk has too many syntax levels")
	}
}

func (p *parser) leave() { p.level-- }

func (p *parser) accept(t token) bool {
	if p.tok != t {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(t token) {
	if !p.accept(t) {
		p.fail(p.near(), "'%s' expected", t)
	}
}

// expectClosing expects the token that closes another one.
func (p *parser) expectClosing(t, opening token, line int) {
	if p.tok != t && line != p.line {
		p.fail(p.near(), "'%s' expected (to close '%s' at line %d)", t, opening, line)
	}
	p.expect(t)
}

func (p *parser) name() string {
	name := p.text
	p.expect(tokName)
	return name
}

// Scopes

// declare makes variables visible.
func (p *parser) declare(vars ...*variable) {
	if len(p.f.visible)+len(vars) > mostLocals {
		p.failLimit(mostLocals, "local variables")
	}
	p.f.visible = append(p.f.visible, vars...)
}

func (p *parser) failLimit(limit int, what string) {
	if p.f.line == 0 {
		p.fail("", "main function has more than %d %s", limit, what)
	}
	p.fail("", "function at line %d has more than %d %s", p.f.line, limit, what)
}

// resolve reads a name, and finds out what it means.
func (p *parser) resolve(line int) expression {
	at := p.start
	name := p.name()
	if v := p.f.local(name); v != nil {
		return &localExpr{v}
	}
	if i := p.capture(p.f, name); i >= 0 {
		return &capturedExpr{i, name}
	}
	if p.onGlobal != nil {
		p.onGlobal(name, at)
	}
	return &globalExpr{p.constantText(name), line}
}

func (f *function) local(name string) *variable {
	for _, v := range slices.Backward(f.visible) {
		if v.name == name {
			return v
		}
	}
	return nil
}

// capture returns the number that a variable of an outer function has among the captures of f,
// or -1.
func (p *parser) capture(f *function, name string) int {
	if f.outer == nil {
		return -1
	}
	v, outer := f.outer.local(name), -1
	if v == nil {
		if outer = p.capture(f.outer, name); outer < 0 {
			return -1
		}
		v = f.outer.captures[outer].v
	}
	for i, c := range f.captures {
		if c.v == v {
			return i
		}
	}
	if len(f.captures) == mostCaptured {
		p.f = f
		p.failLimit(mostCaptured, "upvalues")
	}
	v.captured = true
	f.captures = append(f.captures, captured{v, outer})
	return len(f.captures) - 1
}

// Statements

func (p *parser) blockEnds() bool {
	switch p.tok {
	case tokEOF, tokEnd, tokElse, tokElseif, tokUntil:
		return true
	}
	return false
}

// block parses statements with a scope of their own.
func (p *parser) block() []statement {
	outside := len(p.f.visible)
	body := p.statements()
	p.f.visible = p.f.visible[:outside]
	return body
}

func (p *parser) statements() []statement {
	p.enter()
	defer p.leave()
	var body []statement
	for !p.blockEnds() {
		last := p.tok == tokReturn || p.tok == tokBreak
		body = append(body, p.statement())
		p.accept(';')
		if last {
			break
		}
	}
	return body
}

func (p *parser) statement() statement {
	line := p.line
	switch p.tok {
	case tokIf:
		return p.ifStatement(line)
	case tokWhile:
		p.next()
		condition := p.expression()
		p.expect(tokDo)
		return &whileStatement{condition, p.loop(tokWhile, line)}
	case tokDo:
		p.next()
		body := p.block()
		p.expectClosing(tokEnd, tokDo, line)
		return &blockStatement{body}
	case tokFor:
		return p.forStatement(line)
	case tokRepeat:
		return p.repeatStatement(line)
	case tokFunction:
		return p.functionStatement(line)
	case tokLocal:
		return p.localStatement()
	case tokReturn:
		p.next()
		var values []expression
		if !p.blockEnds() && p.tok != ';' {
			values = p.expressions()
		}
		return &returnStatement{values}
	case tokBreak:
		p.next()
		if p.f.loops == 0 {
			p.fail(p.near(), "no loop to break")
		}
		return &breakStatement{}
	}
	return p.expressionStatement()
}

// loop parses the body of a loop up to its end.
func (p *parser) loop(opening token, line int) []statement {
	p.f.loops++
	body := p.block()
	p.f.loops--
	p.expectClosing(tokEnd, opening, line)
	return body
}

func (p *parser) ifStatement(line int) statement {
	first := &ifStatement{}
	last := first
	for {
		p.next()
		last.condition = p.expression()
		p.expect(tokThen)
		last.then = p.block()
		if p.tok != tokElseif {
			break
		}
		other := &ifStatement{}
		last.others = []statement{other}
		last = other
	}
	if p.accept(tokElse) {
		last.others = p.block()
	}
	p.expectClosing(tokEnd, tokIf, line)
	return first
}

func (p *parser) repeatStatement(line int) statement {
	p.next()
	outside := len(p.f.visible)
	p.f.loops++
	s := &repeatStatement{body: p.statements()}
	p.f.loops--
	p.expectClosing(tokUntil, tokRepeat, line)
	s.condition = p.expression() // sees the variables of the body
	p.f.visible = p.f.visible[:outside]
	return s
}

func (p *parser) forStatement(line int) statement {
	p.next()
	first := &variable{name: p.name()}
	switch p.tok {
	case '=':
		p.next()
		s := &countStatement{v: first, line: line}
		s.from = p.expression()
		p.expect(',')
		s.to = p.expression()
		if p.accept(',') {
			s.by = p.expression()
		}
		s.body = p.forBody(line, first)
		return s
	case ',', tokIn:
		s := &eachStatement{vars: []*variable{first}}
		for p.accept(',') {
			s.vars = append(s.vars, &variable{name: p.name()})
		}
		p.expect(tokIn)
		s.line = p.line
		s.values = p.expressions()
		s.body = p.forBody(line, s.vars...)
		return s
	}
	p.fail(p.near(), "'=' or 'in' expected")
	return nil
}

// forBody parses the body of a loop that has variables of its own.
func (p *parser) forBody(line int, vars ...*variable) []statement {
	p.expect(tokDo)
	outside := len(p.f.visible)
	p.declare(vars...)
	body := p.loop(tokFor, line)
	p.f.visible = p.f.visible[:outside]
	return body
}

func (p *parser) functionStatement(line int) statement {
	p.next()
	target := p.resolve(line)
	for p.tok == '.' {
		p.next()
		target = &indexExpr{target, &constantExpr{p.constantText(p.name()).value()}, line}
	}
	isMethod := p.accept(':')
	if isMethod {
		target = &indexExpr{target, &constantExpr{p.constantText(p.name()).value()}, line}
	}
	f := p.functionBody(isMethod, line)
	return &assignStatement{[]expression{target}, []expression{f}, line}
}

func (p *parser) localStatement() statement {
	p.next()
	if p.accept(tokFunction) {
		v := &variable{name: p.name()}
		p.declare(v) // so that it can call itself
		return &localFunction{v, p.functionBody(false, p.line)}
	}
	s := &localStatement{vars: []*variable{{name: p.name()}}}
	for p.accept(',') {
		if len(s.vars) == mostLocals {
			p.failLimit(mostLocals, "local variables")
		}
		s.vars = append(s.vars, &variable{name: p.name()})
	}
	if p.accept('=') {
		s.values = p.expressions()
	}
	p.declare(s.vars...)
	return s
}

// expressionStatement parses a call or an assignment.
func (p *parser) expressionStatement() statement {
	line := p.line
	e := p.suffixed()
	if call, ok := e.(*callExpr); ok && p.tok != '=' && p.tok != ',' {
		return &callStatement{call}
	} else if ok && p.tok == '=' {
		p.fail(p.near(), "unexpected symbol")
	}
	targets := []expression{p.assignable(e)}
	for p.accept(',') {
		p.enter()
		targets = append(targets, p.assignable(p.suffixed()))
	}
	p.level -= len(targets) - 1
	p.expect('=')
	return &assignStatement{targets, p.expressions(), line}
}

func (p *parser) assignable(e expression) expression {
	switch e.(type) {
	case *localExpr, *capturedExpr, *globalExpr, *indexExpr:
		return e
	}
	p.fail(p.near(), "syntax error")
	return nil
}
