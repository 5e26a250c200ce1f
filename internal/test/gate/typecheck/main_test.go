package main

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestCheckModuleReportsTypeErrorsInSourceAndTests(t *testing.T) {
	for _, broken := range []string{"", "a.go", "a_test.go", "external_test.go"} {
		module := fstest.MapFS{
			"go.mod":           {Data: []byte("module example.com/a\n\ngo 1.27\n")},
			"a.go":             {Data: []byte("package a\nimport \"errors\"\nvar err = errors.New(\"a\")\n")},
			"a_test.go":        {Data: []byte("package a\nvar Exported = err\n")},
			"external_test.go": {Data: []byte("package a_test\nimport \"example.com/a\"\nvar _ error = a.Exported\n")},
		}
		if broken != "" {
			module[broken].Data = append(module[broken].Data, "func f() int { return \"text\" }\n"...)
		}
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, module))
		if broken == "" {
			require.NoError(t, checkModule(dir))
		} else {
			require.ErrorContains(t, checkModule(dir), broken+":")
		}
	}
}
