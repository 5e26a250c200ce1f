package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const root = "../../.."

// readPages returns the text of the README, the changelog and every page under docs, keyed by path.
func readPages(t *testing.T) map[string]string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	nested, err := filepath.Glob(filepath.Join(root, "docs", "*", "*.md"))
	require.NoError(t, err)
	files = append(files, nested...)
	all := make(map[string]string)
	for _, file := range append(files, filepath.Join(root, "README.md"), filepath.Join(root, "CHANGELOG.md")) {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		all[file] = string(text)
	}
	return all
}

// Every page must be within two links of the README.
func TestIndexLinksToEveryPage(t *testing.T) {
	all := readPages(t)
	require.Contains(t, all[filepath.Join(root, "README.md")], "(docs/README.md)")
	index := filepath.Join(root, "docs", "README.md")
	for file := range all {
		name, ok := strings.CutPrefix(filepath.ToSlash(file), root+"/docs/")
		isRedirect := name == "reference/processes.md" // 0.10.0 prints this path
		if ok && file != index && !isRedirect && !strings.Contains(all[index], "]("+name+")") {
			t.Errorf("docs/README.md does not link to %s", name)
		}
	}
}

var (
	linkPattern      = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	headingPattern   = regexp.MustCompile(`(?m)^#+ (.*)$`)
	codeBlockPattern = regexp.MustCompile("(?ms)^```.*?^```$")
	nonAnchorChars   = regexp.MustCompile(`[^a-z0-9 _-]`)
)

// anchors returns the link anchors that a page's headings define.
func anchors(page string) map[string]bool {
	names := make(map[string]bool)
	for _, m := range headingPattern.FindAllStringSubmatch(codeBlockPattern.ReplaceAllString(page, ""), -1) {
		names[strings.ReplaceAll(nonAnchorChars.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")] = true
	}
	return names
}

func TestRelativeLinksResolve(t *testing.T) {
	all := readPages(t)
	for file, text := range all {
		for _, m := range linkPattern.FindAllStringSubmatch(codeBlockPattern.ReplaceAllString(text, ""), -1) {
			to, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(to, "://") {
				continue
			}
			target := file
			if to != "" {
				target = filepath.Join(filepath.Dir(file), to)
			}
			_, err := os.Stat(target)
			require.NoError(t, err, "%s links to %s", file, m[1])
			if anchor != "" {
				require.Contains(t, anchors(all[target]), anchor, "%s links to %s", file, m[1])
			}
		}
	}
}

// Paths in backticks, such as `replica/doc.go`, must name existing files or directories.
func TestNamedFilesExist(t *testing.T) {
	// A path may be followed by arguments, as in `.ci/run lint`.
	path := regexp.MustCompile("`((?:\\.ci|[a-z][a-z0-9_]*)(?:/[a-z0-9_]+)+(?:\\.go|\\.sh)?|[a-z0-9_]+\\.go)[` ]")
	inRepository := regexp.MustCompile(`^(\.ci|cmd|docs|examples|group|internal|log|offsets|partition|replica|samsatest|service|transport)/`)
	for file, text := range readPages(t) {
		for _, m := range path.FindAllStringSubmatch(text, -1) {
			if strings.HasSuffix(m[1], ".go") && m[1] != "main.go" || inRepository.MatchString(m[1]) {
				if _, err := os.Stat(filepath.Join(root, m[1])); err != nil {
					t.Errorf("%s names %s: %v", file, m[1], err)
				}
			}
		}
	}
}

// Each documented command of the form "go test PACKAGE -run NAME" must select at least one test.
func TestDocumentedCommandsSelectTests(t *testing.T) {
	command := regexp.MustCompile(`go test (\./[a-z/]+) -run ([A-Za-z]+)`)
	for file, text := range readPages(t) {
		for _, m := range command.FindAllStringSubmatch(text, -1) {
			tests, err := filepath.Glob(filepath.Join(root, m[1], "*_test.go"))
			require.NoError(t, err)
			found := false
			for _, name := range tests {
				code, err := os.ReadFile(name)
				require.NoError(t, err)
				found = found || regexp.MustCompile(`(?m)^func Test\w*`+m[2]).Match(code)
			}
			require.True(t, found, "%s: %s runs no test", file, m[0])
		}
	}
}
