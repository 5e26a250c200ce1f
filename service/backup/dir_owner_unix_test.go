//go:build unix

package backup

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDirKeepsTheOwnerWhenRootWrites(t *testing.T) {
	parent := t.TempDir()
	if os.Geteuid() != 0 || os.Chown(parent, 1234, 5678) != nil {
		t.Skip("only root can change owners")
	}
	require.NoError(t, Dir(filepath.Join(parent, "archive")).Create(t.Context(), "points/1", []byte("x")))
	require.NoError(t, filepath.Walk(parent, func(path string, info fs.FileInfo, err error) error {
		require.NoError(t, err)
		owner, ok := info.Sys().(*syscall.Stat_t)
		require.True(t, ok)
		require.Equal(t, []uint32{1234, 5678}, []uint32{owner.Uid, owner.Gid}, path)
		return nil
	}))
}
