package log

import "github.com/samsalog/samsa/log/vfs"

// This file re-exports package vfs, so that applications need only import package log.

type (
	// FS is the file system on which logs are stored. See [vfs.FS] for its methods and for the
	// durability that it must provide.
	FS = vfs.FS
	// File is an open file of an [FS]. See [vfs.File].
	File = vfs.File
	// Locker is implemented by an [FS] that can lock a directory. See [vfs.Locker].
	Locker = vfs.Locker
	// Roomer is implemented by an [FS] that can report its free space. See [vfs.SpaceReporter].
	Roomer = vfs.SpaceReporter
	// MemFS is an in-memory [FS]. See [vfs.MemFS].
	MemFS = vfs.MemFS
	// LockedError identifies the holder of a directory lock, and matches [ErrLocked].
	LockedError = vfs.LockedError
)

// These are the same values as in package vfs. Test for them with [errors.Is].
var (
	// ErrFailed means that a write could not be made durable, in this call or an earlier one. The
	// log accepts no more writes. Open it in a new process to find out what the disk has kept.
	ErrFailed = vfs.ErrFailed
	// ErrCorrupt means that stored bytes differ from those that were written. See [CorruptError].
	ErrCorrupt = vfs.ErrCorrupt
	// ErrFull means that the disk has too little free space. Nothing was written. See [FullError].
	ErrFull = vfs.ErrFull
	// ErrLocked means that a directory is already locked. See [LockedError].
	ErrLocked = vfs.ErrLocked
)

// OS returns the operating system's file system. See [vfs.OS].
func OS() FS { return vfs.OS() }

// NewMemFS returns an empty in-memory file system without a size limit.
func NewMemFS() *MemFS { return vfs.NewMemFS() }

// NewLimitedMemFS returns an empty in-memory file system with the given capacity, which logs
// enforce through a shared [Space]. Zero means a quarter of the memory available to the process.
// See [vfs.NewLimitedMemFS].
func NewLimitedMemFS(bytes int64) *MemFS { return vfs.NewLimitedMemFS(bytes) }

// LockDir locks a directory exclusively, and creates it first if necessary. See [vfs.LockDir].
func LockDir(fsys FS, dir string) (unlock func() error, err error) { return vfs.LockDir(fsys, dir) }

// MakeDir durably creates a directory and its missing ancestors. See [vfs.MakeDir].
func MakeDir(fsys FS, dir string) error { return vfs.MakeDir(fsys, dir) }

// SyncDir makes the entries of a directory durable. See [vfs.SyncDir].
func SyncDir(fsys FS, dir string) error { return vfs.SyncDir(fsys, dir) }

// Transient reports whether a retry may succeed after err, because the disk was full or the
// process was out of file descriptors or memory. See [vfs.Transient].
func Transient(err error) bool { return vfs.Transient(err) }

// NoRoom reports whether err means that the disk is full. Such an error is also [Transient].
func NoRoom(err error) bool { return vfs.DiskFull(err) }

// Unreadable reports whether err, returned by an open or a read, means that stored data is lost.
// See [vfs.Unreadable].
func Unreadable(err error) bool { return vfs.Unreadable(err) }

// Patiently retries step until it succeeds or fails with an error that is not [Transient]. See
// [vfs.RetryTransient].
func Patiently(step func() error) error { return vfs.RetryTransient(step) }
