package handle

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// runnerParts returns the pointer types of a runner and its parts, by their names in source code.
func runnerParts() map[string]reflect.Type {
	parts := make(map[string]reflect.Type)
	var add func(reflect.Type)
	add = func(part reflect.Type) {
		parts["*"+part.Elem().Name()] = part
		for field := range part.Elem().Fields() {
			if field.Type.Kind() != reflect.Pointer || parts["*"+field.Type.Elem().Name()] != nil {
				continue
			}
			if _, isPart := field.Type.Elem().FieldByName("member"); isPart {
				add(field.Type)
			}
		}
	}
	for _, root := range []any{&runner{}, &workers{}, &memoryBudget{}, &monitor{}} {
		add(reflect.TypeOf(root))
	}
	return parts
}

// The parts are in one package, so the compiler does not keep them out of each other's fields.
func TestRunnerPartsUseOnlyEachOthersMethods(t *testing.T) {
	parts, positions, calls := runnerParts(), token.NewFileSet(), 0
	check := func(method *ast.FuncDecl, receiver string, part reflect.Type) {
		for node := range ast.Preorder(method) {
			selector, ok := node.(*ast.SelectorExpr)
			if !ok {
				continue
			}
			path := strings.Split(types.ExprString(selector), ".")
			if len(path) != 3 || path[0] != receiver {
				continue
			}
			other, ok := part.Elem().FieldByName(path[1])
			if ok && other.Type.Kind() == reflect.Pointer && parts["*"+other.Type.Elem().Name()] != nil {
				_, isField := other.Type.Elem().FieldByName(path[2])
				require.False(t, isField, "%v: %s is a field of another part", positions.Position(node.Pos()), types.ExprString(selector))
				calls++
			}
		}
	}

	names, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(positions, name, nil, 0)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			if method, ok := decl.(*ast.FuncDecl); ok && method.Recv != nil {
				receiver := method.Recv.List[0]
				if part := parts[types.ExprString(receiver.Type)]; part != nil && len(receiver.Names) > 0 {
					check(method, receiver.Names[0].Name, part)
				}
			}
		}
	}
	require.Greater(t, calls, 100)
}
