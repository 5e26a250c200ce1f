package osfile

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// Docker Desktop's file system has 4 KiB blocks but a preferred transfer size of 1 MiB.
func TestFreeSpaceIsComputedFromStatfsFragmentSize(t *testing.T) {
	require.EqualValues(t, 4096*1000, FreeBytes(&syscall.Statfs_t{Bavail: 1000, Bsize: 1 << 20, Frsize: 4096}))
	require.EqualValues(t, 4096*1000, FreeBytes(&syscall.Statfs_t{Bavail: 1000, Bsize: 4096}))
}
