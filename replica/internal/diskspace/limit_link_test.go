package diskspace

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/vfs"
)

func TestLimitFollowsOnlyTheLinkToItsDirectory(t *testing.T) {
	disk, ok := vfs.OS().(Disk)
	if !ok {
		t.Skip("this system does not report free space")
	}
	data, elsewhere := t.TempDir(), t.TempDir()
	dir := filepath.Join(t.TempDir(), "data")
	require.NoError(t, os.WriteFile(filepath.Join(data, "own"), make([]byte, 100), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(elsewhere, "other"), make([]byte, 5000), 0o600))
	for link, to := range map[string]string{
		dir:                          data,
		filepath.Join(data, "dir"):   elsewhere,
		filepath.Join(data, "file"):  filepath.Join(elsewhere, "other"),
		filepath.Join(data, "cycle"): data,
	} {
		if err := os.Symlink(to, link); err != nil {
			t.Skip("cannot create symbolic links:", err)
		}
	}
	l := NewLimit(disk, dir, 1000)
	l.measure(dir)
	require.EqualValues(t, 100, l.used)
}
