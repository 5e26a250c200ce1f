package removal_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/removal"
	"github.com/samsalog/samsa/log/vfs"
)

// newLinkedDir returns a marked directory with symbolic links at two levels, and a file in their target.
func newLinkedDir(t *testing.T) (dir, saved string) {
	dir = filepath.Join(t.TempDir(), "a")
	target := t.TempDir()
	saved = filepath.Join(target, "saved")
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "keys", "deeper"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, marker), nil, 0o600))
	require.NoError(t, os.WriteFile(saved, nil, 0o600))
	for link, to := range map[string]string{
		"link": target, "keys/deeper/link": target, "file": saved, "parent": "..", "dangling": "none",
	} {
		if err := os.Symlink(to, filepath.Join(dir, link)); err != nil {
			t.Skip("cannot create symbolic links:", err)
		}
	}
	return dir, saved
}

func TestDirRemovesSymbolicLinksButNotTheirTargets(t *testing.T) {
	dir, saved := newLinkedDir(t)
	require.NoError(t, removal.Dir(vfs.OS(), dir, marker).Run())
	require.NoDirExists(t, dir)
	require.FileExists(t, saved)
}

// stuckLinkFS cannot remove entries named "link".
type stuckLinkFS struct{ vfs.FS }

func (f stuckLinkFS) Remove(name string) error {
	if filepath.Base(name) == "link" {
		return fs.ErrPermission
	}
	return f.FS.Remove(name)
}

func TestDirDoesNotFollowALinkThatItCannotRemove(t *testing.T) {
	dir, saved := newLinkedDir(t)
	require.ErrorIs(t, removal.Dir(stuckLinkFS{vfs.OS()}, dir, marker).Run(), fs.ErrPermission)
	require.FileExists(t, saved)
	require.FileExists(t, filepath.Join(dir, marker))
}

func TestFilesDoesNotEmptyADirectory(t *testing.T) {
	disk := newDisk(t, "a/1/2")
	require.Error(t, filesTask(disk, "a", "1").Run())
	requireEntries(t, disk, filepath.Join("a", "1"), "2")
}
