package sample

import (
	"bytes"
	"crypto/rand"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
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

func TestNoPackageVariableDependsOnTheMode(t *testing.T) {
	require.NoError(t, filepath.WalkDir("../../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && d.Name() == ".git" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(text, []byte("sample.Of(")) {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok && types.ExprString(call.Fun) == "sample.Of" {
				t.Errorf("%s calls sample.Of outside a function, which the test cache does not see", path)
			}
			_, isBody := n.(*ast.BlockStmt)
			return !isBody
		})
		return nil
	}))
}
