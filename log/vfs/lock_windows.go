package vfs

import (
	"errors"
	"os"
	"syscall"
	"unsafe"
)

var (
	kernel32     = syscall.NewLazyDLL("kernel32.dll")
	lockFileEx   = kernel32.NewProc("LockFileEx")
	unlockFileEx = kernel32.NewProc("UnlockFileEx")
)

const (
	lockFailImmediately = 1
	lockExclusive       = 2
	errorLockViolation  = syscall.Errno(33)
)

// lockRange returns the position of the single byte that is locked. Other processes cannot read
// locked bytes, so it lies far beyond the file's contents.
func lockRange() *syscall.Overlapped { return &syscall.Overlapped{OffsetHigh: 1 << 30} }

// tryLock takes an exclusive lock on f. It returns false if another open file, in any process
// including this one, holds the lock.
func tryLock(f *os.File) (bool, error) {
	if err := lockFileEx.Find(); err != nil {
		return false, err
	}
	ok, _, err := lockFileEx.Call(f.Fd(), lockExclusive|lockFailImmediately, 0, 1, 0, uintptr(unsafe.Pointer(lockRange())))
	switch {
	case ok != 0:
		return true, nil
	case errors.Is(err, errorLockViolation), errors.Is(err, syscall.ERROR_IO_PENDING):
		return false, nil
	}
	return false, err
}

func releaseLock(f *os.File) error {
	ok, _, err := unlockFileEx.Call(f.Fd(), 0, 1, 0, uintptr(unsafe.Pointer(lockRange())))
	if ok != 0 {
		return nil
	}
	return err
}

// tryLockDirectory does nothing. The lock file is open without FILE_SHARE_DELETE, so nobody can
// remove it.
func tryLockDirectory(string) (release func(), ok bool) { return func() {}, true }
