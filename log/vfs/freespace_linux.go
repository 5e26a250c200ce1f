package vfs

import "syscall"

// freeBytes returns the space available to this process. Linux counts blocks in units of f_frsize,
// while f_bsize is the preferred transfer size and may be much larger. Before Linux 2.6, f_frsize
// is 0.
func freeBytes(st *syscall.Statfs_t) int64 {
	unit := int64(st.Frsize) //nolint:unconvert // other processors have other types
	if unit == 0 {
		unit = int64(st.Bsize) //nolint:unconvert // as above
	}
	return int64(st.Bavail) * unit
}
