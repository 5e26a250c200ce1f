package mutants

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/overlay"
)

// A mutant is one small change to a function.
type mutant struct {
	id     string // a hash of the function's name and the change
	line   int
	fn     string
	change string
	edit   overlay.Edit

	// comparison is set if the mutant changes a comparison, a comparator, min or max.
	comparison  bool
	replacement string
	from, to    int // the range of edit.Old that is replaced
	body        int // the offset of the function's statements in edit.Old
}

func (m mutant) String() string {
	return fmt.Sprintf("%s %s:%d %s: %s", m.id, m.edit.File, m.line, m.fn, m.change)
}

var (
	operatorSwaps = map[token.Token][]string{
		token.LSS: {"<=", ">="}, token.LEQ: {"<", ">"}, token.GTR: {">=", "<="}, token.GEQ: {">", "<"},
		token.EQL: {"!="}, token.NEQ: {"=="}, token.LAND: {"||"}, token.LOR: {"&&"},
		token.ADD: {"-"}, token.SUB: {"+"}, token.MUL: {"/"}, token.QUO: {"*"},
	}
	wordSwaps = map[string]string{"true": "false", "false": "true", "break": "continue", "continue": "break"}
	opposites = map[string]string{"min": "max", "max": "min", "Before": "After", "After": "Before"}
	// skippedCalls are left alone, with their arguments. They log, format messages or allocate, or
	// any test would notice their absence.
	skippedCalls = []string{"Debug", "Info", "Warn", "Error", "Errorf", "panic", "make", "Lock", "Unlock", "RLock", "RUnlock", "unlock"}
)

// mutate returns all mutants of a file. Some may not compile.
func mutate(file, text string) ([]mutant, error) {
	syntax, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	m := &mutator{file: file, text: text, occurrences: make(map[string]int)}
	for _, d := range syntax.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
			m.fn = fn
			ast.Inspect(fn.Body, m.visit)
		}
	}
	return m.mutants, nil
}

type mutator struct {
	file, text  string
	fn          *ast.FuncDecl
	occurrences map[string]int // of equal changes in one function
	mutants     []mutant
}

func (m *mutator) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		m.changeMinMax(n)
		m.reverseComparator(n)
		return !isSkippedCall(n)
	case *ast.BinaryExpr:
		if isErrorCheck(n) {
			return false
		}
		add := m.add
		if n.Op.Precedence() == token.EQL.Precedence() {
			add = m.addComparison
		}
		for _, op := range operatorSwaps[n.Op] {
			add(n, "("+m.textOf(n.X)+") "+op+" ("+m.textOf(n.Y)+")", n.Op.String()+" to "+op+" in "+m.textOf(n))
		}
	case *ast.Ident, *ast.BranchStmt:
		if word := wordSwaps[m.textOf(n)]; word != "" {
			m.add(n, word, m.textOf(n)+" to "+word)
		}
	case *ast.IfStmt:
		if !isErrorCheck(n.Cond) {
			m.add(n.Cond, "("+m.textOf(n.Cond)+") && false", "never "+m.textOf(n.Cond))
		}
	case *ast.RangeStmt:
		m.add(n.Body, "{"+m.textOf(n.Body)+"; break }", "one iteration over "+m.textOf(n.X))
	case *ast.BlockStmt:
		m.deleteEach(n.List)
	case *ast.CaseClause:
		m.deleteEach(n.Body)
	case *ast.CommClause:
		m.deleteEach(n.Body)
	}
	return true
}

// changeMinMax swaps min and max, and drops each argument. To keep the result's type and the use of
// all variables, min(a, b) without b is written as max(a, min(a, b)).
func (m *mutator) changeMinMax(call *ast.CallExpr) {
	name := m.textOf(call.Fun)
	if name != "min" && name != "max" {
		return
	}
	opposite := opposites[name]
	m.addComparison(call, opposite+m.between(call.Lparen, call.End()), name+" to "+opposite)
	for _, dropped := range call.Args {
		var kept []string
		for _, arg := range call.Args {
			if arg != dropped {
				kept = append(kept, m.textOf(arg))
			}
		}
		replacement := fmt.Sprintf("%s(%s(%s), %s)", opposite, name, strings.Join(kept, ", "), m.textOf(call))
		m.addComparison(call, replacement, "drop "+m.textOf(dropped)+" from "+m.textOf(call))
	}
}

// reverseComparator negates the result of Compare, and swaps the methods Before and After.
func (m *mutator) reverseComparator(call *ast.CallExpr) {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || m.textOf(method) == "time.After" {
		return
	}
	change := "reverse " + m.textOf(call)
	switch name := method.Sel.Name; name {
	case "Compare":
		m.addComparison(call, "(-"+m.textOf(call)+")", change)
	case "Before", "After":
		m.addComparison(call, m.textOf(method.X)+"."+opposites[name]+m.between(call.Lparen, call.End()), change)
	}
}

func (m *mutator) deleteEach(statements []ast.Stmt) {
	for _, s := range statements {
		var deletable bool
		switch s := s.(type) {
		case *ast.AssignStmt:
			deletable = s.Tok != token.DEFINE
		case *ast.ExprStmt:
			deletable = !isSkippedCall(s.X)
		case *ast.IncDecStmt:
			deletable = true
		}
		if deletable {
			m.add(s, "if false { "+m.textOf(s)+" }", "delete "+m.textOf(s)) // its variables stay in use
		}
	}
}

func (m *mutator) addComparison(n ast.Node, replacement, change string) {
	m.add(n, replacement, change)
	m.mutants[len(m.mutants)-1].comparison = true
}

func (m *mutator) add(n ast.Node, replacement, change string) {
	if _, binary := n.(*ast.BinaryExpr); binary {
		replacement = "(" + replacement + ")"
	}
	fn := m.fn.Name.Name
	if m.fn.Recv != nil {
		fn = strings.TrimPrefix(m.textOf(m.fn.Recv.List[0].Type), "*") + "." + fn
	}
	change = fmt.Sprintf("%.120s", strings.Join(strings.Fields(change), " "))
	m.occurrences[fn+change]++
	m.mutants = append(m.mutants, mutant{
		id:     fmt.Sprintf("%010x", xxhash.Sum64String(fmt.Sprint(fn, change, m.occurrences[fn+change]))>>24),
		line:   1 + strings.Count(m.between(1, n.Pos()), "\n"),
		fn:     fn,
		change: change,
		edit:   overlay.Edit{File: m.file, Old: m.textOf(m.fn), New: m.between(m.fn.Pos(), n.Pos()) + replacement + m.between(n.End(), m.fn.End())},

		replacement: replacement,
		from:        int(n.Pos() - m.fn.Pos()),
		to:          int(n.End() - m.fn.Pos()),
		body:        int(m.fn.Body.Lbrace-m.fn.Pos()) + 1,
	})
}

func (m *mutator) textOf(n ast.Node) string { return m.between(n.Pos(), n.End()) }

func (m *mutator) between(from, to token.Pos) string { return m.text[from-1 : to-1] }

func isSkippedCall(e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return false
	}
	name := types.ExprString(call.Fun)
	return slices.Contains(skippedCalls, name[strings.LastIndex(name, ".")+1:])
}

// isErrorCheck recognizes the commonest condition, whose mutants would crowd out those of the rules.
func isErrorCheck(e ast.Expr) bool { return types.ExprString(e) == "err != nil" }

func TestMutateChangesOneThingAtATime(t *testing.T) {
	const fn = `func f() { mu.Lock(); for range xs { if a < b { n++ } }; if err != nil { log.Warn("", n+1) }; v := min(x, y); w := f(t.After(u), cmp.Compare(p, q)) }`
	mutants, err := mutate("f.go", "package p\n"+fn)
	require.NoError(t, err)
	changes := [][2]string{
		{"{ if a < b { n++ } }", "{{ if a < b { n++ } }; break }"},
		{"a < b", "((a < b) && false)"},
		{"a < b", "((a) <= (b))"},
		{"a < b", "((a) >= (b))"},
		{"n++", "if false { n++ }"},
		{"min", "max"},
		{"min(x, y)", "max(min(y), min(x, y))"},
		{"min(x, y)", "max(min(x), min(x, y))"},
		{"After", "Before"},
		{"cmp.Compare(p, q)", "(-cmp.Compare(p, q))"},
	}
	require.Len(t, mutants, len(changes))

	moved, err := mutate("g.go", "package p\n\nfunc g() { n++ }\n"+fn)
	require.NoError(t, err)
	for i, c := range changes {
		require.Equal(t, overlay.Edit{File: "f.go", Old: fn, New: strings.Replace(fn, c[0], c[1], 1)}, mutants[i].edit)
		require.Equal(t, mutants[i].id, moved[i+1].id, "the ID depends on other code")
	}
}
