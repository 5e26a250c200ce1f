package vfs

import "syscall"

// roomOf returns the free bytes. Linux counts blocks in units of f_frsize. f_bsize is the
// size of a good transfer, which may be much more. A file system of before Linux 2.6 leaves
// f_frsize 0.
func roomOf(st *syscall.Statfs_t) int64 {
	unit := int64(st.Frsize) //nolint:unconvert // other processors have other types
	if unit == 0 {
		unit = int64(st.Bsize) //nolint:unconvert // as above
	}
	return int64(st.Bavail) * unit
}
