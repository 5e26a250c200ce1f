//go:build darwin || dragonfly || freebsd

package vfs

import "syscall"

// roomOf returns the free bytes. These systems count blocks in units of f_bsize. The size of
// a good transfer is f_iosize. FreeBSD and DragonFly report less than 0 if root has used the
// reserve.
func roomOf(st *syscall.Statfs_t) int64 {
	return max(int64(st.Bavail), 0) * int64(st.Bsize) //nolint:unconvert // these systems differ in their types
}
