package osfile

import "syscall"

// FreeBytes returns the space available to this process.
func FreeBytes(st *syscall.Statfs_t) int64 { return int64(st.Bavail) * blockBytes(st) }

// TotalBytes returns the size of the file system.
func TotalBytes(st *syscall.Statfs_t) int64 { return int64(st.Blocks) * blockBytes(st) }

// blockBytes returns the unit of the block counts. On Linux that is f_frsize, while f_bsize is the
// preferred transfer size and may be much larger. Before Linux 2.6, f_frsize is 0.
func blockBytes(st *syscall.Statfs_t) int64 {
	if st.Frsize == 0 {
		return int64(st.Bsize) //nolint:unconvert // other processors have other types
	}
	return int64(st.Frsize) //nolint:unconvert // as above
}
