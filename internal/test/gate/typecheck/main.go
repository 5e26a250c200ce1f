// Typecheck checks the types of the packages and tests of the module in a directory.
//
//	go run ./internal/test/gate/typecheck DIR
//
// Unlike go vet, it compiles no dependency, and reads only their declarations. For a module with
// large dependencies, that takes seconds instead of minutes.
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: typecheck DIR")
		os.Exit(2)
	}
	if err := checkModule(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// A listedPackage is an entry of go list -json.
type listedPackage struct {
	Dir, ImportPath string
	GoFiles         []string
	ImportMap       map[string]string
	DepOnly         bool
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

func checkModule(dir string) error {
	list := exec.Command("go", "list", "-C", dir, "-deps", "-test", "-json", "./...")
	list.Env = append(list.Environ(), "CGO_ENABLED=0")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("list the packages of %s: %w", dir, err)
	}
	fset, checked := token.NewFileSet(), map[string]*types.Package{"unsafe": types.Unsafe}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); { // dependencies come first
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return err
		}
		isGeneratedMain := strings.HasSuffix(p.ImportPath, ".test")
		if isGeneratedMain || checked[p.ImportPath] != nil {
			continue
		}
		if checked[p.ImportPath], err = p.check(fset, checked); err != nil {
			return err
		}
	}
	return nil
}

// check returns all type errors of a package whose imports have been checked.
func (p listedPackage) check(fset *token.FileSet, checked map[string]*types.Package) (*types.Package, error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	var errs []error
	cfg := types.Config{
		IgnoreFuncBodies: p.DepOnly,
		Error:            func(err error) { errs = append(errs, err) },
		Importer: importerFunc(func(path string) (*types.Package, error) {
			return checked[cmp.Or(p.ImportMap[path], path)], nil
		}),
	}
	result, _ := cfg.Check(p.ImportPath, fset, files, nil)
	return result, errors.Join(errs...)
}
