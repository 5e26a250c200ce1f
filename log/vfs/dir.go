package vfs

import (
	"errors"
	"path/filepath"

	"github.com/samsalog/samsa/log/internal/fsutil"
)

// LockDir locks a directory exclusively, after durably creating it if necessary. If fsys is not a
// [Locker], nothing is locked and unlock does nothing.
//
// If a sync fails, the error matches [ErrFailed]. Retry only in a new process, because this one
// could mistake lost directory entries for durable ones.
func LockDir(fsys FS, dir string) (unlock func() error, err error) {
	missing, _, err := fsutil.MissingDirs(fsys, dir)
	if err == nil && len(missing) > 0 {
		err = MakeDir(fsys, dir)
	}
	if err != nil {
		return nil, err
	}
	unlock = func() error { return nil }
	if locker, ok := fsys.(Locker); ok {
		if unlock, err = locker.Lock(dir); err != nil {
			return nil, err
		}
	}
	if len(missing) == 0 { // an earlier process may have created dir and crashed before the sync
		if err := syncExistingDirEntry(fsys, dir); err != nil {
			return nil, errors.Join(err, unlock())
		}
	}
	return unlock, nil
}

// MakeDir durably creates a directory and its missing ancestors. It works from the top down and
// syncs each new entry before creating the next, so a crash leaves at most one unsynced entry,
// which the next call to MakeDir syncs.
//
// If a sync fails, the error matches [ErrFailed]. Retry only in a new process, because this one
// could mistake lost directory entries for durable ones.
func MakeDir(fsys FS, dir string) error {
	missing, existing, err := fsutil.MissingDirs(fsys, dir)
	if err != nil {
		return err
	}
	if err := syncExistingDirEntry(fsys, existing); err != nil {
		return err
	}
	for _, m := range missing {
		if err := fsys.MkdirAll(m); err != nil {
			return err
		}
		if err := syncDirEntry(fsys, m); err != nil {
			return err
		}
	}
	return nil
}

// syncDirEntry makes the entry of dir in its parent durable. A root directory needs no sync.
func syncDirEntry(fsys FS, dir string) error {
	parent := filepath.Dir(dir)
	if parent == dir {
		return nil
	}
	return SyncDir(fsys, parent)
}

// syncExistingDirEntry is like syncDirEntry for a directory that already existed. A parent that
// cannot be synced is not an error, because no Samsa process can then have created dir.
func syncExistingDirEntry(fsys FS, dir string) error {
	err := syncDirEntry(fsys, dir)
	if fsutil.CannotSyncDir(err) {
		return nil
	}
	return err
}

// SyncDir makes the entries of a directory durable. If the sync fails, the error matches
// [ErrFailed]. Retry only in a new process, because this one could mistake lost directory entries
// for durable ones.
//
// On most systems the sync needs a file descriptor. If the process has none left, SyncDir waits for
// one, because most callers cannot undo their renames and removals.
func SyncDir(fsys FS, dir string) error {
	return RetryTransient(func() error {
		err := fsys.SyncDir(dir)
		switch syncErr, isSyncErr := errors.AsType[*fsutil.SyncError](err); {
		case fsutil.IsSyncUnsupported(err):
			return &fsutil.SyncError{Err: &fsutil.SyncUnsupportedError{Dir: dir, Err: err}}
		case isSyncErr:
			return syncErr
		case err == nil, fsutil.IsResourceShortage(err):
			return err // after a shortage the directory was not opened, so a retry is safe
		}
		return &fsutil.SyncError{Err: err}
	})
}
