//go:build darwin || dragonfly || freebsd

package osfile

import "syscall"

// FreeBytes returns the space available to this process. These systems count blocks in units of
// f_bsize, and keep the preferred transfer size in f_iosize. FreeBSD and DragonFly report a
// negative count once root has used the reserved blocks.
func FreeBytes(st *syscall.Statfs_t) int64 {
	return max(int64(st.Bavail), 0) * int64(st.Bsize) //nolint:unconvert // these systems differ in their types
}

// TotalBytes returns the size of the file system.
func TotalBytes(st *syscall.Statfs_t) int64 {
	return int64(st.Blocks) * int64(st.Bsize) //nolint:unconvert // these systems differ in their types
}
