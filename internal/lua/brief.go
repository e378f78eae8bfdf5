package lua

// A brief script cannot take long, whatever its arguments are, unless its commands do. It has only local
// variables, if and return, and a few operations: operators, and calls of commands that it names. The scripts
// of locks and counters are like this.

const (
	briefBytes      = 1 << 10
	briefOperations = 8 // each one reads its operands once, and makes at most one value
)

// Brief tells whether the script is brief, and which commands it may call then.
func (c *Chunk) Brief() (commands []string, brief bool) { return c.commands, c.brief }

// examineBrief is Chunk.Brief for the tree of a script.
func examineBrief(source string, f *function) (commands []string, brief bool) {
	var b briefness
	if len(source) > briefBytes || !every(f.body, b.statement) || b.operations > briefOperations {
		return nil, false
	}
	return b.commands, true
}

// briefness counts what a script does in all its branches. Its methods return false for what is never brief.
type briefness struct {
	operations int
	commands   []string
}

func every[T any](all []T, ok func(T) bool) bool {
	for _, x := range all {
		if !ok(x) {
			return false
		}
	}
	return true
}

func (b *briefness) statement(s statement) bool {
	switch s := s.(type) {
	case *localStatement:
		return every(s.values, b.expression)
	case *returnStatement:
		return every(s.values, b.expression)
	case *callStatement:
		return b.expression(s.call)
	case *ifStatement:
		return b.expression(s.condition) && every(s.then, b.statement) && every(s.others, b.statement)
	}
	return false
}

func (b *briefness) expression(e expression) bool {
	switch e := e.(type) {
	case *constantExpr, *localExpr:
		return true
	case *indexExpr:
		table, _ := globalField(e)
		return table == "KEYS" || table == "ARGV"
	case *unaryExpr:
		b.operations++
		return b.expression(e.a)
	case *binaryExpr:
		b.operations++
		return e.op != tokConcat && b.expression(e.a) && b.expression(e.b) // .. can double a string each time
	case *callExpr:
		table, name := globalField(e.f)
		if table != "redis" || name != "call" && name != "pcall" || e.method != nil || len(e.args) == 0 {
			return false
		}
		command := constantText(e.args[0])
		b.operations++
		b.commands = append(b.commands, command)
		return command != "" && every(e.args, b.expression)
	}
	return false
}

// globalField returns the names in e if it is a global with a constant index, such as redis.call or KEYS[1].
func globalField(e expression) (table, field string) {
	if x, ok := e.(*indexExpr); ok {
		global, isGlobal := x.object.(*globalExpr)
		if _, isConstant := x.key.(*constantExpr); isGlobal && isConstant {
			return global.name.s, constantText(x.key)
		}
	}
	return "", ""
}

// constantText returns "" unless e is a constant string.
func constantText(e expression) string {
	if c, ok := e.(*constantExpr); ok && c.v.isString() {
		return c.v.string()
	}
	return ""
}
