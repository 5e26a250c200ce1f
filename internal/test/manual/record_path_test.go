package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// methodPattern matches `Type.Method`, and the (`file.go`) that should follow it.
var methodPattern = regexp.MustCompile("`(\\w+)\\.(\\w+)`(?:\\s+\\(`([\\w/]+\\.go)`\\))?")

// Each method in "The path of a record" must be followed by the file that declares it.
func TestRecordPathNamesExistingMethods(t *testing.T) {
	page := readPages(t)[filepath.Join(root, "docs", "contributing", "architecture.md")]
	_, section, found := strings.Cut(page, "\n## The path of a record\n")
	require.True(t, found, "the section is missing")
	section, _, _ = strings.Cut(section, "\n## ")

	checked := 0
	for _, m := range methodPattern.FindAllStringSubmatch(section, -1) {
		receiver, method, file := m[1], m[2], m[3]
		if method == "go" { // a file of the root package
			continue
		}
		require.NotEmpty(t, file, "%s.%s is not followed by its file", receiver, method)
		code, err := os.ReadFile(filepath.Join(root, file))
		require.NoError(t, err)
		declaration := regexp.MustCompile(`(?m)^func \(\w+ \*?` + receiver + `\) ` + method + `\(`)
		if !declaration.Match(code) {
			t.Errorf("%s does not declare %s.%s", file, receiver, method)
		}
		checked++
	}
	require.Greater(t, checked, 30)
}
