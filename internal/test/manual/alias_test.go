package manual

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

var packageQualifier = regexp.MustCompile(`\b(log|partition|produce|quorum)\.`)

// aliasNames maps the types whose alias has another name.
var aliasNames = strings.NewReplacer("recovery.", "Recovery", "vfs.FS", "log.FS")

// go doc does not show the fields of an aliased struct, so the alias's doc comment must list them,
// one per line, starting with the name and type.
func TestAliasCommentsListStructFields(t *testing.T) {
	comments := aliasComments(t)
	structs := map[string]reflect.Type{
		"Header": reflect.TypeFor[samsa.Header](), "TopicConfig": reflect.TypeFor[samsa.TopicConfig](),
		"Voter": reflect.TypeFor[samsa.Voter](), "QuorumStatus": reflect.TypeFor[samsa.QuorumStatus](),
		"RecoveryConfig": reflect.TypeFor[samsa.RecoveryConfig](), "RecoveryPlan": reflect.TypeFor[samsa.RecoveryPlan](),
		"RecoveryDirectory": reflect.TypeFor[samsa.RecoveryDirectory](), "RecoveryPartition": reflect.TypeFor[samsa.RecoveryPartition](),
		"PartitionEnd": reflect.TypeFor[samsa.PartitionEnd](), "ConflictError": reflect.TypeFor[samsa.ConflictError](),
	}
	for name := range comments {
		if field := regexp.MustCompile(`(?m)^\t\w+ +\S+`); field.MatchString(comments[name]) {
			require.Contains(t, structs, name)
		}
	}
	for name, typ := range structs {
		var listed, actual []string
		for _, m := range regexp.MustCompile(`(?m)^\t(\w+) +(\S+)`).FindAllStringSubmatch(comments[name], -1) {
			listed = append(listed, m[1]+" "+m[2])
		}
		for field := range typ.Fields() {
			typeName := strings.ReplaceAll(field.Type.String(), "uint8", "byte")
			if field.Type.Kind() == reflect.Array {
				typeName = "[16]byte" // partition.UUID has no alias in the root package
			}
			actual = append(actual, field.Name+" "+aliasNames.Replace(packageQualifier.ReplaceAllString(typeName, "")))
		}
		require.Equal(t, actual, listed, name)
	}
}

// aliasComments returns the doc comment of each type alias in the root package, by name.
func aliasComments(t *testing.T) map[string]string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, "*.go"))
	require.NoError(t, err)
	comments := make(map[string]string)
	for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments|parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, decl := range f.Decls {
			types, ok := decl.(*ast.GenDecl)
			if !ok || types.Tok != token.TYPE {
				continue
			}
			for _, spec := range types.Specs {
				if spec := spec.(*ast.TypeSpec); spec.Assign.IsValid() {
					doc := spec.Doc
					if doc == nil {
						doc = types.Doc
					}
					comments[spec.Name.Name] = doc.Text()
				}
			}
		}
	}
	require.Greater(t, len(comments), 10)
	return comments
}
