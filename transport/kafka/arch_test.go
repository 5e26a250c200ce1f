package kafka_test

import (
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The main module's arch_test.go does not look into this module. A user may combine this release with a newer
// main module, so each package in the list must keep what is used here.
func TestImports(t *testing.T) {
	const module = "github.com/samsalog/samsa"
	allowed := map[string][]string{
		".": {
			module, module + "/group", module + "/internal/cluster", module + "/log", module + "/offsets", module + "/partition",
			module + "/partition/produce", module + "/replica/control", module + "/transport",
			"github.com/twmb/franz-go/pkg/kmsg",
		},
		"kafkatest": {module + "/samsatest", module + "/transport/kafka"},
	}
	for dir, others := range allowed {
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		require.NoError(t, err)
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			fset := token.NewFileSet()
			f, err := parser.ParseFile(fset, file, nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			require.LessOrEqual(t, fset.Position(f.FileEnd).Line, 450, "%s has two subjects", file)
			for _, spec := range f.Imports {
				path, err := strconv.Unquote(spec.Path.Value)
				require.NoError(t, err)
				first, _, _ := strings.Cut(path, "/")
				require.True(t, !strings.Contains(first, ".") || slices.Contains(others, path), "%s imports %s", file, path)
			}
		}
	}
}
