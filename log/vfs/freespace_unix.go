//go:build darwin || dragonfly || freebsd || linux

package vfs

import (
	"os"
	"syscall"

	"github.com/samsalog/samsa/internal/base/osfile"
)

var (
	_ SpaceReporter    = osFS{}
	_ CapacityReporter = osFS{}
)

// Room implements [SpaceReporter].
func (osFS) Room(dir string) (int64, error) { return statfs(dir, osfile.FreeBytes) }

// Capacity implements [CapacityReporter].
func (osFS) Capacity(dir string) (int64, error) { return statfs(dir, osfile.TotalBytes) }

// statfs returns one measure of the file system that holds dir.
func statfs(dir string, measure func(*syscall.Statfs_t) int64) (int64, error) {
	var st syscall.Statfs_t
	for {
		switch err := syscall.Statfs(dir, &st); err {
		case nil:
			return measure(&st), nil
		case syscall.EINTR:
		default:
			return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
		}
	}
}
