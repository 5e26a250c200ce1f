package api

import (
	"go/ast"
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// layers assigns the folders of all modules to layers, from the top down. An entry stands for a
// directory, and for the directories below it that have no entry; "samsa" is the root package alone.
// Non-test code may import its own layer and the layers below it.
var layers = []struct{ name, folders string }{
	{"programs", "cmd examples internal/test transport/kafka/remote/cmd"},
	{"services", "service samsatest internal/cli internal/host internal/gaps/recordcount transport/kafka/kafkatest offsets/sqloffsets/sqlservice"},
	{"adapters", "transport/kafka offsets/sqloffsets internal/unexported internal/kafka internal/gaps internal/host/adminsocket internal/transactor/txtest"},
	{"API", "samsa"},
	{"assembly", "internal/broker internal/cluster internal/protocol internal/transactor"},
	{"runtime", "replica/{datadir,node,quorum} replica/internal/{diskadmission,local,member,replicatest,roles} partition/{multiproduce,produce} group/consume"},
	{"rules", "partition replica group offsets internal/grant"},
	{"base", "log transport internal/base"},
}

// upwardImports has the exceptions to the order of layers, by importer.
var upwardImports = map[string]string{
	"transport/kafka/remote": "service/handle/window", // Copy translates the offsets in the handlers' commits
}

// restrictedFolders lists the folders that only some of the layers above may import, with those importers.
var restrictedFolders = map[string]string{
	// Only the root assembles a broker, and all others reach one through requests.
	"internal/broker":          "samsa",
	"internal/broker/leftover": "samsa internal/broker service/health",
	"internal/broker/recovery": "samsa cmd",
	"replica":                  "samsa internal/broker",
	"replica/connectivity":     "samsa replica internal/broker service/health",
	"replica/identity":         "samsa replica internal/broker internal/cluster",
	"replica/repair":           "samsa replica internal/broker internal/cluster internal/protocol service/backup",
	"replica/control":          "samsa replica internal/broker internal/cluster internal/kafka transport/kafka/remote",
	"replica/datadir":          "replica internal/broker internal/cli internal/host cmd",
	"replica/quorum":           "samsa replica internal/broker internal/cli samsatest",
	"log/journal":              "log replica cmd",
	"log/removal":              "log replica",
	"group/coordinator":        "group replica",

	// A program links the Kafka listener and the test support only if it asks for them.
	"internal/kafka": "transport/kafka cmd",
	"samsatest":      "examples transport/kafka/kafkatest",
}

func TestImportsFollowTheLayers(t *testing.T) {
	levels := make(map[string]int)
	for i, layer := range layers {
		for _, folder := range expandFolders(layer.folders) {
			levels[folder] = len(layers) - i
		}
	}
	forEachImport(t, func(file, from, to string) {
		_, own := lookUpFolder(levels, from)
		_, imported := lookUpFolder(levels, to)
		switch {
		case own == 0 || imported == 0:
			t.Errorf("%s imports %s, and one of them has no layer", file, to)
		case imported > own && upwardImports[from] != to:
			t.Errorf("%s imports %s, which is in a higher layer", file, to)
		}
	})
}

// engineFolders import only earlier ones, and internal/base. engineAdapters are below them, but use the root.
var (
	engineFolders  = []string{"log", "transport", "partition", "offsets", "group", "replica"}
	engineAdapters = []string{"transport/kafka", "offsets/sqloffsets"}
)

func TestEngineFoldersImportOnlyEarlierOnes(t *testing.T) {
	forEachImport(t, func(file, from, to string) {
		own := slices.Index(engineFolders, topLevelDir(from))
		if own < 0 || isEngineAdapter(from) || contains("internal/base", to) {
			return
		}
		if !slices.Contains(engineFolders[:own+1], topLevelDir(to)) || isEngineAdapter(to) {
			t.Errorf("%s imports %s; it may import only %v and internal/base", file, to, engineFolders[:own+1])
		}
	})
}

func isEngineAdapter(dir string) bool {
	return slices.ContainsFunc(engineAdapters, func(adapter string) bool { return contains(adapter, dir) })
}

func TestRestrictedFoldersHaveOnlyTheirListedImporters(t *testing.T) {
	forEachImport(t, func(file, from, to string) {
		folder, importers := lookUpFolder(restrictedFolders, to)
		allowed := append(strings.Fields(importers), folder)
		if folder != "" && !slices.ContainsFunc(allowed, func(dir string) bool { return contains(dir, from) }) {
			t.Errorf("%s imports %s, which is restricted to: %s", file, to, importers)
		}
	})
}

// Users copy from the examples, and cannot import internal packages.
func TestExamplesImportOnlyPackagesForApplications(t *testing.T) {
	forEachImport(t, func(file, from, to string) {
		issuesCertificates := from == "examples/compare" && to == "internal/host/certs"
		isForApplications := to == "samsa" || (!isInternal("/"+to) && !isEnginePackage("samsa/"+to))
		if contains("examples", from) && !issuesCertificates && !isForApplications {
			t.Errorf("%s imports %s", file, to)
		}
	})
}

func TestBaseFolderImportsNoEngineCode(t *testing.T) {
	forEachImport(t, func(file, from, to string) {
		if contains("internal/base", from) && !contains("internal/base", to) {
			t.Errorf("%s imports %s", file, to)
		}
	})
}

func TestDiagramShowsTheLayers(t *testing.T) {
	page, err := fs.ReadFile(repository, "docs/contributing/architecture.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "## Layers")
	var want []string
	for _, layer := range layers {
		want = append(want, strings.Fields(layer.name+" "+layer.folders)...)
		for _, folder := range expandFolders(layer.folders) {
			if folder != "samsa" {
				require.DirExists(t, path.Join(repositoryDir, folder))
			}
		}
	}
	require.Equal(t, want, strings.Fields(strings.Split(section, "```")[1]))
}

// forEachImport calls fn for each import of one directory of the repository by a non-test file in another.
func forEachImport(t *testing.T, fn func(file, from, to string)) {
	name := func(dir string) string {
		if dir == "." {
			return "samsa"
		}
		return dir
	}
	forEachSourceFile(t, func(file, _ string, f *ast.File) {
		for _, imp := range importPaths(f) {
			if to, inside := repoDirOfImport(imp); inside {
				fn(file, name(path.Dir(file)), name(to))
			}
		}
	})
}

// expandFolders splits a list of folders, and expands its braces as a shell does.
func expandFolders(list string) (folders []string) {
	for word := range strings.FieldsSeq(list) {
		parent, children, _ := strings.Cut(strings.TrimSuffix(word, "}"), "{")
		for child := range strings.SplitSeq(children, ",") {
			folders = append(folders, parent+child)
		}
	}
	return folders
}

// lookUpFolder returns the longest key that contains dir, and its value.
func lookUpFolder[V any](m map[string]V, dir string) (key string, value V) {
	for ; dir != "."; dir = path.Dir(dir) {
		if v, ok := m[dir]; ok {
			return dir, v
		}
	}
	return "", value
}

// contains reports whether dir is parent, or is below it.
func contains(parent, dir string) bool { return strings.HasPrefix(dir+"/", parent+"/") }
