package api

import (
	"go/ast"
	"go/parser"
	"maps"
	"path"
	"strings"
	"testing"

	"github.com/samsalog/samsa/internal/test/promise"
	"github.com/stretchr/testify/require"
)

// These tests apply the API checks to small packages, to show that each rule detects its violation.

func TestBreakingChangesFollowCompatibilityRules(t *testing.T) {
	const (
		byValue   = "; func F(T)"
		byPointer = "; func (*T) M()"
	)
	for _, tt := range []struct{ name, before, after, want string }{
		{"new function", "func F()", "func F(); func G()", ""},
		{"removed function", "func F()", "", "func samsa.F"},
		{"renamed parameter", "func F(a int)", "func F(b int)", ""},
		{"new variadic parameter", "func F()", "func F(...int)", `is now "func samsa.F`},
		{"changed constant", "const C = 0", "const C = 1", "const samsa.C"},
		{"renamed type with alias", "type T struct{ A int }", "type N struct{ A int }; type T = N", ""},
		{"receiver becomes pointer", "type T []int; func (T) M()", "type T []int; func (*T) M()", "method samsa.T.M"},

		{"second field", "type T struct{ A int }", "type T struct{ A, B int }", "unkeyed-literal samsa.T"},
		{"third field", "type T struct{ A, B int }", "type T struct{ A, B, C int }", "unkeyed-literal samsa.T"},
		{"swapped fields", "type T struct{ A, B int }", "type T struct{ B, A int }", "unkeyed-literal samsa.T"},
		{"fourth field", "type T struct{ A, B, C int }", "type T struct{ A, B, C, D int }", ""},
		{"first field", "type T struct{}", "type T struct{ A int }", ""},
		{"embedded field", "type T struct{ A int }", "type E int; type T struct{ A int; E }", "unkeyed-literal samsa.T"},
		{"field of generic type", "type T[P any] struct{ A P }", "type T[P any] struct{ A, B P }", "unkeyed-literal samsa.T"},
		{"field of renamed type", "type T struct{ A int }", "type N struct{ A, B int }; type T = N", "unkeyed-literal samsa.T"},
		{"field beside a hidden one", "type T struct{ A, b int }", "type T struct{ A, b, C int }", ""},
		{"incomparable field", "type T struct{ A, B, C int }", "type T struct{ A, B, C int; D []int }", "comparable samsa.T"},
		{"hidden incomparable field", "type T struct{ A, b int }" + byPointer, "type T struct{ A, b int; c []int }" + byPointer, "comparable samsa.T"},

		{"hidden field in small struct", "type T struct{ A int }" + byPointer, "type T struct{ A, b int }" + byPointer, "unexported-fields samsa.T 0"},
		{"hidden field in large struct", "type T struct{ A, B, C int }", "type T struct{ A, B, C, d int }", "unexported-fields samsa.T 0"},
		{"another hidden field in value type", "type T struct{ A, b int }" + byValue, "type T struct{ A, b, c int }" + byValue, "unexported-fields samsa.T 1"},
		{"another hidden field in pointer type", "type T struct{ A, b int }" + byPointer, "type T struct{ A, b, c int }" + byPointer, ""},

		{"interface method", "type I interface{ A() }", "type I interface{ A(); B() }", "interface samsa.I"},
		{"hidden interface method", "type I interface{ A() }", "type I interface{ A(); b() }", "interface samsa.I"},
		{"embedded interface", "type I interface{ A() }", "type I interface{ A(); error }", "interface samsa.I"},
		{"method of sealed interface", "type I interface{ a() }", "type I interface{ a(); B() }", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			before := sourceOf(t, map[string]string{".": "package samsa; " + tt.before})
			after := sourceOf(t, map[string]string{".": "package samsa; " + tt.after})
			requireProblem(t, tt.want, breakingChanges(promise.List{Lines: promisedAPI(before)}, after, ""))
		})
	}
}

func TestPromiseCoversOnlyWhatApplicationsReachOfTheEngine(t *testing.T) {
	const engine = `package partition
		type KeyHash int
		func (KeyHash) Partition() {}
		func (KeyHash) String() string
		func (KeyHash) Encode(Writer) {}
		type Stats struct{ Sent, Failed, Lost int }
		type Writer struct{ Buffer int }
		func Place() {}`
	before := map[string]string{
		".":         `package samsa; import "` + ownModule + `/partition"; type KeyHash = partition.KeyHash; func F() partition.Stats`,
		"partition": engine,
	}
	for _, tt := range []struct{ name, renamed, want string }{
		{"documented method", "Partition", "method samsa.KeyHash.Partition"},
		{"String method", "String", "method samsa.KeyHash.String"},
		{"field of a result", "Sent", "field samsa/partition.Stats.Sent"},
		{"undocumented method", "Encode", ""},
		{"field of its parameter", "Buffer", ""},
		{"function", "Place", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			after := maps.Clone(before)
			after["partition"] = strings.Replace(engine, tt.renamed, "Renamed", 1)
			promised := promise.List{Lines: promisedAPI(sourceOf(t, before))}
			requireProblem(t, tt.want, breakingChanges(promised, sourceOf(t, after), ""))
		})
	}
}

func TestMislabeledPackagesChecksFirstSentence(t *testing.T) {
	for _, tt := range []struct{ name, dir, comment, want string }{
		{"labeled engine", "replica/p", "Package p (engine internals) works.", ""},
		{"label too late", "replica/p", "Package p works. (engine internals)", "start the package comment"},
		{"label alone", "replica/p", "Package p (engine internals).", "start the package comment"},
		{"internal", "replica/internal/p", "Package p works.", ""},
		{"new package without label", "service/p", "Package p works.", "start the package comment"},
		{"promised", "service/jobs", "Package p works.", ""},
		{"example", "examples/p", "Package p works.", ""},
		{"promised with label", "service/jobs", "Package p (engine internals) works.", "delete its label"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			requireProblem(t, tt.want, mislabeledPackages(sourceOf(t, map[string]string{tt.dir: "// " + tt.comment + "\npackage p"})))
		})
	}
}

// sourceOf parses one file for each directory. The files cannot import the standard library.
func sourceOf(t *testing.T, files map[string]string) *moduleSource {
	src := newModuleSource()
	for dir, text := range files {
		f, err := parser.ParseFile(src.fset, dir, text, parser.ParseComments)
		require.NoError(t, err)
		src.files[path.Join(ownModule, dir)] = []*ast.File{f}
	}
	return src
}

// requireProblem requires a single problem that contains want, or none if want is empty.
func requireProblem(t *testing.T, want string, problems []string) {
	t.Helper()
	if want == "" {
		require.Empty(t, problems)
		return
	}
	require.Len(t, problems, 1)
	require.Contains(t, problems[0], want)
}
