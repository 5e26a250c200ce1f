package costs

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/overlay"
)

const (
	modulePath = "github.com/samsalog/samsa"
	stepsDir   = "internal/test/costs/steps"
)

// These functions of the standard library may visit every element of their first argument.
var (
	scansSlice = regexp.MustCompile(
		`^slices\.(Clone|(Compact|Contains|Equal|Index|Max|Min|Sort|SortStable)(Func)?|DeleteFunc)$`)
	scansMap = regexp.MustCompile(`^maps\.(All|Clone|DeleteFunc|Equal|Keys|Values)$`)
)

// buildInstrumented compiles this package's tests with counters in the broker and the listener.
func buildInstrumented(t *testing.T) overlay.Binary {
	root, err := overlay.ModuleRoot()
	require.NoError(t, err)
	const format = `{{range .GoFiles}}{{$.ImportPath}}/{{.}} {{end}}`
	out, err := exec.Command("go", "list", "-deps", "-f", format, modulePath+"/internal/kafka").Output()
	require.NoError(t, err)

	var edits []overlay.Edit
	for listed := range strings.FieldsSeq(string(out)) {
		file, inModule := strings.CutPrefix(listed, modulePath+"/")
		if !inModule {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, file))
		require.NoError(t, err)
		edit := overlay.Edit{File: file, Old: string(text)}
		edit.New = instrument(t, file, edit.Old)
		edits = append(edits, edit)
	}
	binary, err := overlay.Build(t.TempDir(), ".", edits, nil)
	require.NoError(t, err)
	return binary
}

// An instrumenter inserts the calls of package steps into one file. It keeps the line numbers.
type instrumenter struct {
	insertions map[token.Pos]string
	appendix   string // declares the counters
}

func instrument(t *testing.T, file, text string) string {
	syntax, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
	require.NoError(t, err)
	in := instrumenter{insertions: make(map[token.Pos]string)}
	for _, decl := range syntax.Decls {
		if fn, ok := decl.(*ast.FuncDecl); ok {
			in.instrumentFunc(file+":"+fn.Name.Name, fn)
		}
	}
	if len(in.insertions) > 0 {
		in.insertions[syntax.Name.End()] = fmt.Sprintf("; import _steps %q", modulePath+"/"+stepsDir)
	}
	for _, pos := range slices.Backward(slices.Sorted(maps.Keys(in.insertions))) {
		at := pos - syntax.FileStart
		text = text[:at] + in.insertions[pos] + text[at:]
	}
	return text + in.appendix
}

func (in *instrumenter) instrumentFunc(name string, fn *ast.FuncDecl) {
	insert := func(at token.Pos, format string) {
		counter := fmt.Sprintf("_counter_%x_%d", name, at)
		in.insertions[at] += fmt.Sprintf(format, counter)
		in.appendix += fmt.Sprintf("var %s _steps.Counter\n", counter)
		in.appendix += fmt.Sprintf("func init() { _steps.Register(&%s, %q) }\n", counter, name)
	}
	for node := range ast.Preorder(fn) {
		switch node := node.(type) {
		case *ast.ForStmt:
			insert(node.Body.Lbrace+1, "%s.Add(1);")
		case *ast.RangeStmt:
			insert(node.Body.Lbrace+1, "%s.Add(1);")
		case *ast.CallExpr:
			switch callee := types.ExprString(node.Fun); {
			case scansSlice.MatchString(callee):
				insert(node.Args[0].Pos(), "_steps.Slice(&%s, ")
			case scansMap.MatchString(callee):
				insert(node.Args[0].Pos(), "_steps.Map(&%s, ")
			default:
				continue
			}
			in.insertions[node.Args[0].End()] += ")"
		}
	}
}
