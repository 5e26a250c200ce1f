package vfs

import (
	"errors"
	"path/filepath"

	"github.com/samsalog/samsa/log/internal/fsutil"
)

// LockDir locks a directory. If the directory does not exist, LockDir first makes it durably.
// If fsys is no [Locker], nothing is locked, and unlock does nothing.
//
// If a sync fails, the error matches [ErrFailed]. Then repeat the call only in a new process,
// because this one could take lost names for durable.
func LockDir(fsys FS, dir string) (unlock func() error, err error) {
	made, _, err := fsutil.MissingDirs(fsys, dir)
	if err == nil && len(made) > 0 {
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
	if len(made) == 0 { // an earlier process may have made it, and died before the sync
		if err := syncOld(fsys, dir); err != nil {
			return nil, errors.Join(err, unlock())
		}
	}
	return unlock, nil
}

// MakeDir durably makes a directory, and all missing directories above it. It begins with the
// highest one, and syncs the name of each before it makes the next. If an earlier process has
// died during MakeDir, at most one existing name is not synced. MakeDir syncs that one too.
//
// If a sync fails, the error matches [ErrFailed]. Then repeat the call only in a new process,
// because this one could take lost names for durable.
func MakeDir(fsys FS, dir string) error {
	made, there, err := fsutil.MissingDirs(fsys, dir)
	if err != nil {
		return err
	}
	if err := syncOld(fsys, there); err != nil {
		return err
	}
	for _, m := range made {
		if err := fsys.MkdirAll(m); err != nil {
			return err
		}
		if err := syncName(fsys, m); err != nil {
			return err
		}
	}
	return nil
}

// syncName makes durable that there is a directory. The highest one always is there.
func syncName(fsys FS, dir string) error {
	up := filepath.Dir(dir)
	if up == dir {
		return nil
	}
	return SyncDir(fsys, up)
}

// syncOld is syncName of a directory that was there. If the directory above it cannot be
// synced by this process, neither it nor an earlier one has made dir.
func syncOld(fsys FS, dir string) error {
	err := syncName(fsys, dir)
	if fsutil.CannotSyncDir(err) {
		return nil
	}
	return err
}

// SyncDir makes the names in a directory durable. The error of a failed sync matches
// [ErrFailed]. Then repeat the call only in a new process, because this one could take lost
// names for durable.
//
// On most systems the sync needs a file descriptor. If the process has none left, SyncDir waits
// for one, because most callers cannot undo their renames and removals.
func SyncDir(fsys FS, dir string) error {
	return RetryTransient(func() error {
		err := fsys.SyncDir(dir)
		switch failed, synced := errors.AsType[*fsutil.SyncError](err); {
		case fsutil.IsSyncUnsupported(err):
			return &fsutil.SyncError{Err: &fsutil.SyncUnsupportedError{Dir: dir, Err: err}}
		case synced:
			return failed
		case err == nil, fsutil.IsResourceShortage(err):
			return err // the directory was not even opened
		}
		return &fsutil.SyncError{Err: err}
	})
}
