package sample

import (
	"crypto/rand"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFullRunDoesNotReuseCachedPlainRun(t *testing.T) {
	pattern := "SelectedByName|" + rand.Text() // unknown to the cache
	run := func(mode string) string {
		cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-run", pattern, "./testdata/onethread")
		cmd.Env = append(cmd.Environ(), modeVariable+"="+mode, "GOFLAGS="+strings.ReplaceAll(os.Getenv("GOFLAGS"), "-count=1", ""))
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	require.NotContains(t, run(""), "(cached)")
	require.Contains(t, run(""), "(cached)")
	require.NotContains(t, run("full"), "(cached)")
}

// A skipRecorder notes whether a marker has skipped it.
type skipRecorder struct{ skipped bool }

func (r *skipRecorder) Skip(...any) { r.skipped = true }

func TestMarkersSkipOnlyInTheirModes(t *testing.T) {
	args := os.Args
	t.Cleanup(func() { os.Args = args })
	for _, c := range []struct {
		mode, flag            string
		skipsHeavy, skipsSlow bool
	}{
		{"", "-test.v", true, true},
		{"heavy", "-test.v", false, true},
		{"full", "-test.v", false, false},
		{"", "-test.run=A", false, false},
	} {
		t.Setenv(modeVariable, c.mode)
		os.Args = []string{"sample.test", c.flag}
		var heavy, slow skipRecorder
		Heavy(&heavy)
		SkipInPlainRun(&slow)
		require.Equal(t, c.skipsHeavy && !Race, heavy.skipped, "%+v", c)
		require.Equal(t, c.skipsSlow && !Race, slow.skipped, "%+v", c)
	}
}

// The gate finds a marked test by its source, so it would never run one that a helper skips.
func TestOnlyTestFunctionsCallMarkers(t *testing.T) {
	forEachTestFile(t, regexp.MustCompile(`sample\.(Heavy|SkipInPlainRun)\(`), func(path string, file *ast.File) {
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil && strings.HasPrefix(f.Name.Name, "Test") {
				continue
			}
			ast.Inspect(decl, func(n ast.Node) bool {
				if isCallOf(n, "sample.Heavy") || isCallOf(n, "sample.SkipInPlainRun") {
					t.Errorf("%s calls a marker of package sample outside a test function", path)
				}
				return true
			})
		}
	})
}

func TestNoPackageVariableDependsOnTheMode(t *testing.T) {
	forEachTestFile(t, regexp.MustCompile(`sample\.Of\(`), func(path string, file *ast.File) {
		ast.Inspect(file, func(n ast.Node) bool {
			if isCallOf(n, "sample.Of") {
				t.Errorf("%s calls sample.Of outside a function, which the test cache does not see", path)
			}
			_, isBody := n.(*ast.BlockStmt)
			return !isBody
		})
	})
}

func isCallOf(n ast.Node, function string) bool {
	call, ok := n.(*ast.CallExpr)
	return ok && types.ExprString(call.Fun) == function
}

// forEachTestFile parses the repository's test files whose text matches pattern.
func forEachTestFile(t *testing.T, pattern *regexp.Regexp, visit func(path string, file *ast.File)) {
	require.NoError(t, filepath.WalkDir("../../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && d.Name() == ".git" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil || !pattern.Match(text) {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err == nil {
			visit(path, file)
		}
		return err
	}))
}
