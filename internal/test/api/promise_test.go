package api

import (
	"flag"
	"fmt"
	"go/doc"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/samsalog/samsa/internal/test/promise"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"
)

// promisedPackages are the packages for applications.
var promisedPackages = expandFolders(`
	samsa samsa/samsatest
	samsa/service samsa/service/{handle,jobs,health,ops,ops/page,otel,watermill}
	samsa/service/{backup,backup/s3,backup/storetest}
	samsa/transport samsa/transport/{tcp,transporttest,kafka,kafka/kafkatest,kafka/remote}
	samsa/offsets/{sqloffsets,sqloffsets/outbox,sqloffsets/sqlservice}
	samsa/log samsa/log/{vfs,logtest}`)

// documentedEngineMethods are the methods of the engine's types that the comments of
// promisedPackages tell users to call. The promise covers only these, and every String method.
var documentedEngineMethods = []string{"samsa.Durations.Bound", "samsa.KeyHash.Partition"}

const (
	promisedAPIFile = "testdata/api.txt"
	engineLabel     = "(engine internals)"
)

var recordRelease = flag.String("record", "", "record the promised API as that of this release")

func TestPromisedAPIStaysOrHasUpgradeSteps(t *testing.T) {
	sample.Heavy(t)
	src := loadSource(t)
	if *recordRelease != "" {
		entries := promisedAPI(src)
		require.NotContains(t, strings.Join(entries, "\n"), "invalid type", "an exported name needs more of a dependency than its stub has")
		require.NoError(t, promise.Write(promisedAPIFile, *recordRelease, entries))
		return
	}
	promised, err := promise.Read(promisedAPIFile)
	require.NoError(t, err)
	upgrading, err := fs.ReadFile(repository, "docs/run/upgrading.md")
	require.NoError(t, err)
	for _, problem := range breakingChanges(promised, src, string(upgrading)) {
		t.Errorf("%s: %s", promisedAPIFile, problem)
	}
}

func TestRootCommentListsThePromisedPackages(t *testing.T) {
	sample.Heavy(t)
	src := loadSource(t)
	_, section, _ := strings.Cut(packageComment(src, ownModule), "# API stability")
	listed := []string{"samsa"}
	for _, link := range regexp.MustCompile(`\[`+ownModule+`(/[a-z0-9/]+)\]`).FindAllStringSubmatch(section, -1) {
		require.NotEmpty(t, src.files[ownModule+link[1]], "%s does not exist", link[0])
		listed = append(listed, "samsa"+link[1])
	}
	require.ElementsMatch(t, promisedPackages, listed)
}

func TestPackageSummariesLabelEnginePackages(t *testing.T) {
	for _, problem := range mislabeledPackages(loadSource(t)) {
		t.Error(problem)
	}
}

// promisedAPI returns the entries that a release of src would record.
func promisedAPI(src *moduleSource) []string {
	entries := exportedAPI(src, func(string) bool { return true })
	maps.DeleteFunc(entries, func(_ string, promised bool) bool { return !promised })
	return slices.Sorted(maps.Keys(entries))
}

// breakingChanges describes the changes in src that can break a program written for a release, and
// have no upgrade step.
func breakingChanges(promised promise.List, src *moduleSource, upgrading string) []string {
	typeNames := make(map[string]bool)
	for _, entry := range promised.Lines {
		if words := strings.Fields(entry); words[0] == "type" {
			typeNames[words[1]] = true
		}
	}
	entries := exportedAPI(src, func(name string) bool { return typeNames[name] })
	return promised.Problems(slices.Sorted(maps.Keys(entries)), upgrading)
}

// isPromisedPackage reports whether a result of shortImportPath is among promisedPackages.
func isPromisedPackage(pkg string) bool { return slices.Contains(promisedPackages, pkg) }

// isEnginePackage reports whether a result of shortImportPath is neither promised nor an example.
func isEnginePackage(pkg string) bool {
	return !isPromisedPackage(pkg) && !contains("samsa/examples", pkg)
}

// mislabeledPackages checks the first sentence of each importable package, which is all that a
// package list shows. It must have engineLabel if and only if the package belongs to the engine.
func mislabeledPackages(src *moduleSource) (problems []string) {
	for _, importPath := range slices.Sorted(maps.Keys(src.files)) {
		if src.files[importPath][0].Name.Name == "main" || isInternal(importPath) {
			continue
		}
		summary := new(doc.Package).Synopsis(packageComment(src, importPath))
		pkg, _ := src.Import(importPath)
		prefix := "Package " + pkg.Name() + " "
		if isEnginePackage(shortImportPath(pkg)) {
			prefix += engineLabel + " "
		} else if strings.Contains(summary, engineLabel) {
			problems = append(problems, fmt.Sprintf("%s is for applications; delete its label %s", importPath, engineLabel))
		}
		if !strings.HasPrefix(summary, prefix) {
			problems = append(problems, fmt.Sprintf("%s: start the package comment with %q, and then say what the package does", importPath, prefix))
		}
	}
	return problems
}

func packageComment(src *moduleSource, importPath string) (comment string) {
	for _, f := range src.files[importPath] {
		comment += f.Doc.Text()
	}
	return comment
}
