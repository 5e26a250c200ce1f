//go:build darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd

package vfs

import (
	"errors"
	"os"
	"syscall"
)

// tryLock takes an exclusive lock on f. It returns false if another open file, in any process
// including this one, holds the lock.
func tryLock(f *os.File) (bool, error) {
	err := flock(f, syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return false, nil
	}
	return err == nil, err
}

func releaseLock(f *os.File) error { return flock(f, syscall.LOCK_UN) }

// tryLockDirectory locks dir itself, and returns false if another caller holds that lock. The caller
// must hold the lock file, which serializes the two steps.
//
// The lock is held in shared mode, to distinguish it from the exclusive lock of a program such as
// flock(1), which may have started this process. In that case, and on a file system that cannot lock
// directories, only the lock file protects dir.
func tryLockDirectory(dir string) (release func(), ok bool) {
	d, err := os.Open(dir)
	if err != nil {
		return func() {}, true
	}
	release = func() {
		_ = releaseLock(d) // fails if the directory could not be locked
		d.Close()
	}
	exclusiveErr := flock(d, syscall.LOCK_EX|syscall.LOCK_NB)
	sharedErr := flock(d, syscall.LOCK_SH|syscall.LOCK_NB)
	if errors.Is(exclusiveErr, syscall.EWOULDBLOCK) && sharedErr == nil {
		release()
		return nil, false
	}
	return release, true
}

func flock(f *os.File, how int) error {
	for {
		err := syscall.Flock(int(f.Fd()), how)
		if !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}
