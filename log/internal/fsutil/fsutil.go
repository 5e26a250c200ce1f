// Package fsutil holds the file system helpers that packages log and vfs share but do not export.
// Most of them classify errors. The error numbers of each operating system are in errno*.go, and
// package vfs documents how each class is handled.
package fsutil

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
)

// ErrFailed is exported, and documented, as vfs.ErrFailed.
var ErrFailed = errors.New("log: the disk has failed")

// IsNoSpace reports whether err is a system error for a full disk or an exceeded quota.
func IsNoSpace(err error) bool { return isOneOf(err, diskFullErrors) }

// IsResourceShortage reports whether err is a system error for a temporary lack of resources, such
// as file descriptors or memory.
func IsResourceShortage(err error) bool { return isOneOf(err, resourceShortageErrors) }

// IsDataLoss reports whether err is a system error for data that the disk cannot read.
func IsDataLoss(err error) bool { return isOneOf(err, dataLossErrors) }

// IsSyncUnsupported reports whether err, returned by a directory sync, means that the file system
// does not support syncing directories.
func IsSyncUnsupported(err error) bool { return isOneOf(err, syncUnsupportedErrors) }

func isOneOf(err error, kinds []error) bool {
	return err != nil && slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// A SyncError wraps the error of a failed sync, and matches [ErrFailed]. A failed sync must not be
// retried, because the system may have discarded the data that it could not write.
type SyncError struct{ Err error }

func (e *SyncError) Error() string { return ErrFailed.Error() + ": " + e.Err.Error() }

// Is reports whether target is [ErrFailed].
func (e *SyncError) Is(target error) bool { return target == ErrFailed }
func (e *SyncError) Unwrap() error        { return e.Err }

// IsSyncError reports whether err wraps a [*SyncError].
func IsSyncError(err error) bool {
	_, ok := errors.AsType[*SyncError](err)
	return ok
}

// A SyncUnsupportedError reports that the file system of Dir cannot sync directories.
type SyncUnsupportedError struct {
	Dir string
	Err error
}

func (e *SyncUnsupportedError) Error() string {
	return fmt.Sprintf("the file system of directory %s cannot sync directories, so that a power cut could take new files; "+
		"use a directory on another file system, such as ext4, XFS or APFS", e.Dir)
}

func (e *SyncUnsupportedError) Unwrap() error { return e.Err }

// CannotSyncDir reports whether err means that this process can never sync a directory, because it
// may not open the directory or the file system does not support the operation.
func CannotSyncDir(err error) bool {
	_, unsupported := errors.AsType[*SyncUnsupportedError](err)
	return unsupported || errors.Is(err, fs.ErrPermission)
}

// A DirReader is the part of vfs.FS that [MissingDirs] needs.
type DirReader interface {
	ReadDir(dir string) ([]string, error)
}

// MissingDirs returns those of dir and its ancestors that do not exist, outermost first, and the
// innermost one that does exist.
func MissingDirs(fsys DirReader, dir string) (missing []string, existing string, err error) {
	for path := filepath.Clean(dir); ; path = filepath.Dir(path) {
		_, err := fsys.ReadDir(path)
		switch {
		case errors.Is(err, fs.ErrNotExist) && filepath.Dir(path) != path:
			missing = append(missing, path)
			continue
		case err != nil && !errors.Is(err, fs.ErrPermission): // an unreadable directory still exists
			return nil, "", err
		}
		slices.Reverse(missing)
		return missing, path, nil
	}
}
