package vfs_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/vfs"
)

func TestCapacityOfDiskAndMemory(t *testing.T) {
	total, err := vfs.NewLimitedMemFS(1 << 20).Capacity("")
	require.NoError(t, err)
	require.EqualValues(t, 1<<20, total)

	disk, ok := vfs.OS().(vfs.CapacityReporter)
	if !ok {
		t.Skip("this system does not report disk space")
	}
	dir := t.TempDir()
	total, err = disk.Capacity(dir)
	require.NoError(t, err)
	require.Positive(t, total)
	_, err = disk.Capacity(filepath.Join(dir, "missing"))
	require.ErrorIs(t, err, os.ErrNotExist)
}
