package api

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/samsalog/samsa/internal/test/sample"
)

// pathsAllowedToDoIO lists the packages and files in the protocol directories that may do I/O, read
// the clock or use concurrency. All others must be pure, except for test support packages.
var pathsAllowedToDoIO = []string{
	"internal/base/busy", "internal/base/chans", "internal/base/fetchbudget", "internal/base/idle", "internal/base/loglimit", "internal/base/osfile", "internal/base/parallel", "internal/base/sleep", "internal/base/sysmem", "internal/base/wallclock", // so that pure code cannot import them
	"partition/produce", "replica/node", "replica/datadir", "replica/internal/local", "replica/internal/roles", "replica/quorum", "group/consume",
	"partition/multiproduce", "partition/keyhistory/tracker.go", "partition/limits/meter.go",
	"partition/acl/host.go", "partition/acl/tree.go", "group/deploy/change.go", // for types of net/netip and log/slog
	"service/internal/keystate",
	"replica/internal/bitflip", "replica/internal/diskadmission/gate.go", "replica/internal/diskspace", "replica/internal/keyindex",
	"service/internal/scheduler", "service/internal/lettercount", "service/internal/logread", "service/internal/pause", "service/internal/rename",
	"service/internal/process/barrier.go", "service/internal/trim",
	"service/internal/handover", "service/internal/letterclaim", "service/internal/sharedport",
	"service/jobs",
	"offsets/store.go", "offsets/sqloffsets", "offsets/sqloffsets/billing", "offsets/sqloffsets/outbox", "offsets/sqloffsets/internal/sqlitecheck", "offsets/sqloffsets/internal/origin",
	"offsets/sqloffsets/sqlservice", "offsets/sqloffsets/internal/ledger", "offsets/sqloffsets/internal/sqlkind",
	"offsets/sqloffsets/internal/handover", "offsets/sqloffsets/internal/queues", "offsets/sqloffsets/internal/sqlconn",
	"group/service.go", "group/service_host.go", "group/service_idle.go", "group/service_parking.go", "group/service_share.go", "group/service_transactions.go",
	"group/service_metadata.go", "group/service_verdict.go",
	"service", "service/backup", "service/backup/s3", "service/backup/s3/cmd/samsa-s3", "service/handle", "service/health", "service/ops", "service/ops/page", "service/otel", "service/watermill",
}

// ioAndConcurrencyImports lists the standard packages, with their subpackages, that pure code may
// not import.
var ioAndConcurrencyImports = []string{
	"context", "crypto/rand", "hash/maphash", "io/fs", "log", "math/rand", "net", "os", "runtime", "sync", "syscall",
}

// This check is syntactic, so it misses a map iteration whose order affects an output. The
// simulator catches those by running a seed twice and comparing the traces.
func TestProtocolLogicUsesNoIOClockOrGoroutines(t *testing.T) {
	protocol := []string{"partition", "replica", "group", "offsets", "service"}
	forEachSourceFile(t, func(file, folder string, f *ast.File) {
		dir := path.Dir(file)
		if !slices.Contains(protocol, folder) || strings.HasSuffix(dir, "test") ||
			slices.Contains(pathsAllowedToDoIO, dir) || slices.Contains(pathsAllowedToDoIO, file) {
			return
		}
		for _, imp := range importPaths(f) {
			to, inside := repoDirOfImport(imp)
			switch {
			case inside && slices.Contains(pathsAllowedToDoIO, to):
				t.Errorf("%s imports the shell %s", file, imp)
			case !inside && slices.ContainsFunc(ioAndConcurrencyImports, func(p string) bool { return imp == p || strings.HasPrefix(imp, p+"/") }):
				t.Errorf("%s imports %s", file, imp)
			}
		}
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s starts a goroutine", file)
			case *ast.ChanType:
				t.Errorf("%s makes or takes a channel", file)
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(
					[]string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"}, n.Sel.Name) {
					t.Errorf("%s reads the clock with time.%s", file, n.Sel.Name)
				}
			}
			return true
		})
	})
}

// Library packages must not claim signals, flags or the standard logger, exit the process, or run
// code at import time.
func TestLibrariesHaveNoProcessWideEffects(t *testing.T) {
	forbidden := []string{"os/signal", "flag", "log", "expvar", "net/http/pprof"}
	forEachSourceFile(t, func(file, _ string, f *ast.File) {
		if f.Name.Name == "main" {
			return
		}
		for _, imp := range importPaths(f) {
			if slices.Contains(forbidden, imp) {
				t.Errorf("%s imports %s", file, imp)
			}
		}
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
				t.Errorf("%s has an init", file)
			}
			if callsAtImportTime(d) && !slices.Contains(filesThatRegister, file) {
				t.Errorf("%s calls a function at import time", file)
			}
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if sel, ok := n.(*ast.SelectorExpr); ok {
				if x, ok := sel.X.(*ast.Ident); ok && x.Name == "os" && sel.Sel.Name == "Exit" {
					t.Errorf("%s calls os.Exit", file)
				}
			}
			return true
		})
	})
}

// filesThatRegister may install functions in a package below them. Extend their structs instead of this list.
var filesThatRegister = []string{"unexported.go", "service/topic_testhook.go"}

// callsAtImportTime reports whether d has the form "var _ = f()", which exists only for the effect of the call.
func callsAtImportTime(d ast.Decl) bool {
	gen, ok := d.(*ast.GenDecl)
	return ok && gen.Tok == token.VAR && slices.ContainsFunc(gen.Specs, func(spec ast.Spec) bool {
		v := spec.(*ast.ValueSpec)
		if v.Type != nil || v.Names[0].Name != "_" { // a type makes it an assertion for the compiler
			return false
		}
		_, isCall := v.Values[0].(*ast.CallExpr)
		return isCall
	})
}

func TestPackagesAreDocumented(t *testing.T) {
	sample.Heavy(t)
	docs := make(map[string]int) // by directory
	forEachSourceFile(t, func(file, _ string, f *ast.File) {
		dir := path.Dir(file)
		docs[dir] += 0
		if f.Doc != nil {
			docs[dir]++
		}
	})
	for dir, n := range docs {
		if n != 1 {
			t.Errorf("%s has %d package comments, want 1", dir, n)
		}
	}
}

var fset = token.NewFileSet()

// forEachSourceFile parses every non-test Go file of all modules, and calls fn with its path, its
// top-level directory and its syntax tree.
func forEachSourceFile(t *testing.T, fn func(file, folder string, f *ast.File)) {
	t.Helper()
	files, err := parseSourceFiles()
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range slices.Sorted(maps.Keys(files)) {
		fn(file, topLevelDir(path.Dir(file)), files[file])
	}
}

// parseSourceFiles returns the non-test files of all modules by path. The tests share them, and must not modify them.
var parseSourceFiles = sync.OnceValues(func() (map[string]*ast.File, error) {
	files := make(map[string]*ast.File)
	err := fs.WalkDir(repository, ".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && file != "." && (d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".")):
			return fs.SkipDir
		case d.IsDir() || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go"):
			return nil
		}
		files[file], err = parser.ParseFile(fset, path.Join(repositoryDir, file), nil, parser.ParseComments|parser.SkipObjectResolution)
		return err
	})
	return files, err
})

func importPaths(f *ast.File) []string {
	var paths []string
	for _, spec := range f.Imports {
		imp, _ := strconv.Unquote(spec.Path.Value)
		paths = append(paths, imp)
	}
	return paths
}

// repoDirOfImport returns the directory of an import path within the repository; "." is the root.
func repoDirOfImport(imp string) (string, bool) {
	if imp == ownModule {
		return ".", true
	}
	return strings.CutPrefix(imp, ownModule+"/")
}

// topLevelDir returns the first element of a folder's path.
func topLevelDir(dir string) string {
	first, _, _ := strings.Cut(dir, "/")
	return first
}
