package manual

import (
	"errors"
	"fmt"
	"go/ast"
	"go/doc/comment"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// importPaths maps each package name that documentation snippets may use to its import path.
var importPaths = map[string]string{
	"context": "context", "sql": "database/sql", "errors": "errors", "fmt": "fmt", "http": "net/http", "os": "os", "signal": "os/signal",
	"slog": "log/slog", "slices": "slices", "sync": "sync", "syscall": "syscall", "testing": "testing", "time": "time",
	"samsa": "github.com/samsalog/samsa", "samsatest": "github.com/samsalog/samsa/samsatest",
	"errgroup":   "golang.org/x/sync/errgroup",
	"backup":     "github.com/samsalog/samsa/service/backup",
	"service":    "github.com/samsalog/samsa/service",
	"handle":     "github.com/samsalog/samsa/service/handle",
	"jobs":       "github.com/samsalog/samsa/service/jobs",
	"health":     "github.com/samsalog/samsa/service/health",
	"sqloffsets": sqlOffsets, "outbox": sqlOffsets + "/outbox", "sqlservice": sqlOffsets + "/sqlservice",
	"ops": "github.com/samsalog/samsa/service/ops", "page": "github.com/samsalog/samsa/service/ops/page",
	"tcp":       "github.com/samsalog/samsa/transport/tcp",
	"transport": "github.com/samsalog/samsa/transport", "require": "github.com/stretchr/testify/require",

	"aes":           "crypto/aes",
	"cipher":        "crypto/cipher",
	"atomic":        "sync/atomic",
	"net":           "net",
	"proto":         "google.golang.org/protobuf/proto",
	"synctest":      "testing/synctest",
	"transporttest": "github.com/samsalog/samsa/transport/transporttest",
}

// sqlOffsets is a separate module, so its packages are type-checked from source.
const sqlOffsets = "github.com/samsalog/samsa/offsets/sqloffsets"

// predeclared holds the declarations that a snippet may use without declaring them itself.
const predeclared = `
var (
	ctx    context.Context
	db     *sql.DB
	dirs   map[samsa.BrokerID]string
	broker *samsa.Broker
	client *samsa.Client
	next   samsa.Offset
	voters []samsa.Voter

	errNoMailbox error
)
func pay(context.Context, samsa.Record) error
func book(context.Context, *sql.Tx, samsa.Record) error
func thank(ctx context.Context, customer string) error
func insertAll(ctx context.Context, records []samsa.Record, batch []Order) error
func isOperator(*http.Request) bool
type Order struct{ Customer, Item string }
type Invoice struct{ Item string }
type Job struct{ Tenant, File string }
func runBilling(context.Context, *samsa.Client) error
`

var goBlockPattern = regexp.MustCompile("(?ms)^```go\n(.*?)^```$")

// Every Go code block in the documentation must type-check, and so must the tutorials in the package comments.
// A block may be a whole file, a list of declarations, or part of a function body.
func TestGoCodeInDocumentationHasNoTypeErrors(t *testing.T) {
	fset := token.NewFileSet()
	imports := newImporter(t, fset)
	check := func(name, block string) {
		f, err := parser.ParseFile(fset, name, completeFile(block), parser.SkipObjectResolution)
		require.NoError(t, err)
		config := types.Config{Importer: imports, Error: func(err error) {
			var typeErr types.Error
			if !errors.As(err, &typeErr) || !typeErr.Soft { // soft errors, such as unused variables, are allowed
				t.Errorf("%v\n%s", err, block)
			}
		}}
		_, _ = config.Check("page", fset, []*ast.File{f}, nil) // config.Error has reported any error
	}
	blocks, pages := 0, readPages(t)
	for file, text := range pages {
		if file == tutorialPage {
			continue // TestTutorialPassesItsTest compiles its blocks together
		}
		if file == kafkaGoClientsPage { // its last block uses an earlier one
			check(file, joinGoBlocks(text))
			continue
		}
		for i, m := range goBlockPattern.FindAllStringSubmatch(text, -1) {
			blocks++
			check(fmt.Sprintf("%s, Go block %d", file, i+1), m[1])
		}
	}
	require.Greater(t, blocks, 5)

	handler := goBlockPattern.FindAllStringSubmatch(pages[filepath.Join(root, "README.md")], -1)[1][1]
	rootBlocks, serviceBlocks := packageCommentCode(t, "doc.go"), packageCommentCode(t, "service/doc.go")
	require.Equal(t, handler, rootBlocks[len(rootBlocks)-1], "doc.go must end with the README's handler")
	require.Equal(t, handler, serviceBlocks[0], "service/doc.go must open with the README's handler")
	for i, block := range rootBlocks {
		check(fmt.Sprintf("doc.go, Go block %d", i+1), block)
	}
	check("service/doc.go", strings.Join(serviceBlocks, "\n")) // later blocks use the declarations of the first
}

// joinGoBlocks returns all Go code of a page.
func joinGoBlocks(page string) string {
	var code strings.Builder
	for _, block := range goBlockPattern.FindAllStringSubmatch(page, -1) {
		code.WriteString(block[1])
	}
	return code.String()
}

// packageCommentCode returns the code blocks of a file's package comment.
func packageCommentCode(t *testing.T, file string) []string {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, file), nil, parser.PackageClauseOnly|parser.ParseComments)
	require.NoError(t, err)
	var blocks []string
	for _, block := range new(comment.Parser).Parse(f.Doc.Text()).Content {
		if code, ok := block.(*comment.Code); ok {
			blocks = append(blocks, code.Text)
		}
	}
	require.NotEmpty(t, blocks, file)
	return blocks
}

// completeFile turns a code block into a complete Go source file.
func completeFile(block string) string {
	if strings.HasPrefix(block, "package ") || strings.HasPrefix(block, "// ") && strings.Contains(block, "\npackage ") {
		return block
	}
	body := block
	if !regexp.MustCompile(`(?m)^func `).MatchString(block) {
		body = "func _() error {\n" + block + "\nreturn nil\n}"
	}
	body += predeclared
	var head strings.Builder
	head.WriteString("package page\n")
	for name, path := range importPaths {
		if regexp.MustCompile(`\b` + name + `\.`).MatchString(body) {
			fmt.Fprintf(&head, "import %s %q\n", name, path)
		}
	}
	return head.String() + body
}

// newImporter returns an importer for the packages in importPaths. It reads the export data that
// the go command has compiled, except for sqlOffsets.
func newImporter(t *testing.T, fset *token.FileSet) types.Importer {
	t.Helper()
	args := []string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "log", "hash/fnv"}
	for _, path := range importPaths {
		if !strings.HasPrefix(path, sqlOffsets) {
			args = append(args, path)
		}
	}
	out, err := exec.CommandContext(t.Context(), "go", args...).Output()
	require.NoError(t, err)
	files := make(map[string]string)
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	compiled := importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
	return &sourceImporter{fset: fset, compiled: compiled, checked: make(map[string]*types.Package)}
}

// sourceImporter type-checks the packages of the module sqlOffsets from source, and imports all
// others from their export data.
type sourceImporter struct {
	fset     *token.FileSet
	compiled types.Importer
	checked  map[string]*types.Package // by import path
}

// Import implements [types.Importer].
func (s *sourceImporter) Import(path string) (*types.Package, error) {
	if !strings.HasPrefix(path, sqlOffsets) {
		return s.compiled.Import(path)
	}
	if pkg, ok := s.checked[path]; ok {
		return pkg, nil
	}
	source, err := parseSource(s.fset, filepath.Join(root, strings.TrimPrefix(path, importPaths["samsa"])))
	if err != nil {
		return nil, err
	}
	pkg, err := (&types.Config{Importer: s}).Check(path, s.fset, source, nil)
	if err != nil {
		return nil, err
	}
	s.checked[path] = pkg
	return pkg, nil
}

// parseSource parses the Go files of a directory, except for its tests.
func parseSource(fset *token.FileSet, dir string) ([]*ast.File, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}
	var source []*ast.File
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(fset, file, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		source = append(source, f)
	}
	return source, nil
}
