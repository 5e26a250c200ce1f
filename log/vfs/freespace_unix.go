//go:build darwin || dragonfly || freebsd || linux

package vfs

import (
	"os"
	"syscall"
)

// Room implements [SpaceReporter].
func (osFS) Room(dir string) (int64, error) {
	var st syscall.Statfs_t
	for {
		switch err := syscall.Statfs(dir, &st); err {
		case nil:
			return freeBytes(&st), nil
		case syscall.EINTR:
		default:
			return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
		}
	}
}
