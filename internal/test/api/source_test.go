package api

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	ownModule     = "github.com/samsalog/samsa"
	repositoryDir = "../../.."
)

var repository = os.DirFS(repositoryDir)

// A moduleSource type-checks the declarations of all modules in the repository. Third-party
// packages are stubs, so the dependencies of nested modules are neither downloaded nor compiled.
type moduleSource struct {
	fset           *token.FileSet
	files          map[string][]*ast.File // by import path
	packages       map[string]*types.Package
	stdlibImporter types.Importer
}

func newModuleSource() *moduleSource {
	return &moduleSource{fset: token.NewFileSet(), files: make(map[string][]*ast.File), packages: make(map[string]*types.Package)}
}

var parseRepositoryOnce = sync.OnceValues(parseRepository)

// loadSource returns the repository's source. Its callers share it, and must not run in parallel.
func loadSource(t *testing.T) *moduleSource {
	src, err := parseRepositoryOnce()
	require.NoError(t, err)
	return src
}

func parseRepository() (*moduleSource, error) {
	s := newModuleSource()
	std := make(map[string]string) // export data, by import path
	err := fs.WalkDir(repository, ".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && file != "." && (d.Name() == "testdata" || d.Name()[0] == '.'):
			return fs.SkipDir
		case !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go"):
			return nil
		}
		if match, err := build.Default.MatchFile(path.Split(path.Join(repositoryDir, file))); !match {
			return err
		}
		f, err := parser.ParseFile(s.fset, path.Join(repositoryDir, file), nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		name := path.Join(ownModule, path.Dir(file))
		s.files[name] = append(s.files[name], f)
		for _, spec := range f.Imports {
			if name := strings.Trim(spec.Path.Value, `"`); !strings.Contains(name, ".") {
				std[name] = ""
			} else if !strings.HasPrefix(name, ownModule) {
				s.stubThirdPartyImport(name, spec, f)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	args := slices.AppendSeq([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, maps.Keys(std))
	out, err := exec.Command("go", args...).Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	for line := range strings.Lines(string(out)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		std[name] = file
	}
	s.stdlibImporter = importer.ForCompiler(s.fset, "gc", func(name string) (io.ReadCloser, error) { return os.Open(std[name]) })
	return s, nil
}

var majorVersionSuffix = regexp.MustCompile(`/v\d+$`)

// stubThirdPartyImport declares each name that a file selects from a third-party package as an
// opaque type.
func (s *moduleSource) stubThirdPartyImport(name string, spec *ast.ImportSpec, f *ast.File) {
	if s.packages[name] == nil {
		s.packages[name] = types.NewPackage(name, path.Base(majorVersionSuffix.ReplaceAllString(name, "")))
		s.packages[name].MarkComplete()
	}
	pkg := s.packages[name]
	local := pkg.Name()
	if spec.Name != nil {
		local = spec.Name.Name
	}
	for n := range ast.Preorder(f) {
		if sel, ok := n.(*ast.SelectorExpr); ok && types.ExprString(sel.X) == local {
			obj := types.NewTypeName(token.NoPos, pkg, sel.Sel.Name, nil)
			pkg.Scope().Insert(types.NewNamed(obj, types.NewInterfaceType(nil, nil).Complete(), nil).Obj())
		}
	}
}

func (s *moduleSource) Import(name string) (*types.Package, error) {
	if !strings.Contains(name, ".") {
		return s.stdlibImporter.Import(name)
	}
	if s.packages[name] == nil {
		// The stubs cause errors. One that affects the API shows as an invalid type in an entry.
		cfg := types.Config{Importer: s, IgnoreFuncBodies: true, Error: func(error) {}}
		s.packages[name], _ = cfg.Check(name, s.fset, s.files[name], nil)
	}
	return s.packages[name], nil
}

func isInternal(importPath string) bool { return strings.Contains(importPath+"/", "/internal/") }
