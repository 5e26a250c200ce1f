package vfs

import (
	"os"
	"syscall"
	"unsafe"
)

var getDiskFreeSpace = kernel32.NewProc("GetDiskFreeSpaceExW")

var (
	_ SpaceReporter    = osFS{}
	_ CapacityReporter = osFS{}
)

// Room implements [SpaceReporter].
func (osFS) Room(dir string) (int64, error) {
	free, _, err := diskSpace(dir)
	return free, err
}

// Capacity implements [CapacityReporter].
func (osFS) Capacity(dir string) (int64, error) {
	_, total, err := diskSpace(dir)
	return total, err
}

// diskSpace returns the free and total bytes of the disk that holds dir. Both respect the user's
// quota.
func diskSpace(dir string) (free, total int64, err error) {
	name, err := syscall.UTF16PtrFromString(dir)
	if err != nil {
		return 0, 0, err
	}
	if err := getDiskFreeSpace.Find(); err != nil {
		return 0, 0, err
	}
	ok, _, err := getDiskFreeSpace.Call(uintptr(unsafe.Pointer(name)), uintptr(unsafe.Pointer(&free)), uintptr(unsafe.Pointer(&total)), 0)
	if ok == 0 {
		return 0, 0, &os.PathError{Op: "free space", Path: dir, Err: err}
	}
	return free, total, nil
}
