package vfs

import (
	"errors"
	"os"
	"syscall"
)

// datasync makes a file's contents durable with fdatasync(2). That skips the timestamps but covers
// all metadata needed to read the data, including the size and new blocks, so it is as safe as
// fsync(2) for a file that has grown or been truncated. For plain overwrites it avoids a journal
// commit.
func datasync(f *os.File) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var syncErr error
	err = conn.Control(func(fd uintptr) {
		for {
			if syncErr = syscall.Fdatasync(int(fd)); !errors.Is(syncErr, syscall.EINTR) {
				return
			}
		}
	})
	if err == nil && syncErr != nil {
		err = &os.PathError{Op: "fdatasync", Path: f.Name(), Err: syncErr}
	}
	return err
}
