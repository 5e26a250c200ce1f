package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

// The Go blocks of the tutorial are the files of one package.
var tutorialPage = filepath.Join(root, "docs", "start", "tutorial.md")

func TestTutorialPassesItsTest(t *testing.T) {
	sample.SkipInPlainRun(t)
	blocks := goBlockPattern.FindAllStringSubmatch(readPages(t)[tutorialPage], -1)
	require.Len(t, blocks, 2)
	dir, args := t.TempDir(), []string{"test", "-v"}
	for i, name := range []string{"main.go", "main_test.go"} {
		file := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(file, []byte(blocks[i][1]), 0o600))
		args = append(args, file)
	}
	out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS: TestReminder")
}
