package vfs

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// The file system of Docker Desktop has blocks of 4 KiB, and wants transfers of 1 MiB.
func TestFreeSpaceIsCountedInFragments(t *testing.T) {
	require.EqualValues(t, 4096*1000, roomOf(&syscall.Statfs_t{Bavail: 1000, Bsize: 1 << 20, Frsize: 4096}))
	require.EqualValues(t, 4096*1000, roomOf(&syscall.Statfs_t{Bavail: 1000, Bsize: 4096}))
}
