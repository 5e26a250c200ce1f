package manual

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// fileNameConstant matches the declaration of a constant that holds a file name or suffix.
var fileNameConstant = regexp.MustCompile(`(?m)^(?:const)?\s*\w+(?:File|FileName|Suffix)\s*= "([^"]+)"`)

// docs/formats.md must describe every file that an operator can find in a broker's data directory.
func TestDataFilesAreDocumented(t *testing.T) {
	page := readPages(t)[filepath.Join(root, "docs", "formats.md")]
	found := 0
	for _, dir := range []string{"log", "log/vfs", "internal/broker/backupstatus", "log/journal", "replica/datadir"} {
		files, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
		require.NoError(t, err)
		for _, file := range files {
			code, err := os.ReadFile(file)
			require.NoError(t, err)
			for _, m := range fileNameConstant.FindAllSubmatch(code, -1) {
				found++
				require.True(t, strings.Contains(page, string(m[1])), "docs/formats.md does not name %s, which %s writes", m[1], file)
			}
		}
	}
	require.GreaterOrEqual(t, found, 30, "fileNameConstant misses a constant; was one renamed or moved?")
}

func TestMetadataLevelsAreDocumented(t *testing.T) {
	_, levels, _ := strings.Cut(readPages(t)[filepath.Join(root, "docs", "formats.md")], "## Metadata levels")
	for level := 1; level <= partition.NewestLevel; level++ {
		require.Regexp(t, fmt.Sprintf(`(?m)^\| %d \| [0-9a-f]{7,40} \|`, level), levels)
	}
}

// Each commit must be an ancestor of HEAD. Checking that it exists is not enough, because a commit
// that was rebased away may remain in the clone.
func TestDocumentedCommitsAreAncestorsOfHEAD(t *testing.T) {
	inHistory := func(commit string) bool {
		return exec.CommandContext(t.Context(), "git", "-C", root, "merge-base", "--is-ancestor", commit, "HEAD").Run() == nil
	}
	if !inHistory("e22ecae") {
		t.Skip("the git history back to the first release is not available")
	}
	commits := regexp.MustCompile(`\b[0-9a-f]{7,40}\b`).FindAllString(readPages(t)[filepath.Join(root, "docs", "formats.md")], -1)
	require.NotEmpty(t, commits)
	for _, commit := range commits {
		if isOffset := len(commit) == 20 && strings.Trim(commit, "0123456789") == ""; !isOffset && !inHistory(commit) {
			t.Errorf("docs/formats.md names commit %s, which is not an ancestor of HEAD", commit)
		}
	}
}
