// Package vfs defines the file system interface through which Samsa accesses its data, and
// implements it for the operating system ([OS]) and in memory ([MemFS]). Implement or wrap [FS] to
// store the data elsewhere, or to observe the I/O. Package log has aliases for everything that
// applications commonly need.
//
// # Errors
//
// All of Samsa classifies file system errors with [Transient] and [Unreadable], and handles them
// as follows:
//
//	             write                sync           open or read
//	Transient    reject, retry later  disk failure   reject, retry later
//	Unreadable   disk failure         disk failure   this log is damaged
//	any other    disk failure         disk failure   depends on the caller
//
// The error of a failed sync matches [ErrFailed], whatever else it matches.
package vfs

import "io"

// An FS is a disk for logs. A name is a path as [path/filepath] makes it. If a name does not
// exist, the error matches [fs.ErrNotExist]. Calls may overlap. An FS may also be a [Locker]
// and a [SpaceReporter].
//
// A crash of the machine may take two things, and change nothing else. It may take any of the
// bytes that were written to a file since its last Sync. It may undo any Create, Rename and
// Remove since the last SyncDir of the directory.
//
// If a Sync fails, no later Sync covers the bytes that were written before it, in this process
// or another. They must be written again.
type FS interface {
	// Open opens a file for reading and writing.
	Open(name string) (File, error)
	// Create makes an empty file. If the file exists, Create empties it.
	Create(name string) (File, error)
	// Rename gives a file a new name in one step. If another file has that name, Rename
	// replaces it.
	Rename(from, to string) error
	// Remove removes a file, or an empty directory.
	Remove(name string) error
	// MkdirAll makes a directory, and all missing directories above it.
	MkdirAll(dir string) error
	// ReadDir returns the names in a directory, in rising order.
	ReadDir(dir string) ([]string, error)
	// SyncDir makes the names in a directory durable. If the process lacks a file descriptor or
	// memory to open the directory, the error matches EMFILE, ENFILE or ENOMEM. Then SyncDir is
	// called again. Any other error is final.
	SyncDir(dir string) error
}

// A File is an open file of an [FS]. Calls may overlap. A read sees every write that has
// returned before it.
type File interface {
	io.ReaderAt
	io.WriterAt
	// Truncate sets the size of the file. If the file grows, the new bytes are zero.
	Truncate(size int64) error
	// Sync makes all writes durable that have returned before the call.
	Sync() error
	// Size returns the size of the file in bytes.
	Size() (int64, error)
	Close() error
}

// A Locker is an [FS] that can lock a directory for one holder. An FS that wraps a Locker must
// pass Lock on. An FS that is no Locker keeps nothing out.
type Locker interface {
	// Lock locks an existing directory. If it is already locked, in this process or in another
	// process that uses the disk, Lock returns a [*LockedError] at once.
	//
	// The lock ends when unlock is called, or when the process ends in any way. unlock may be
	// called at any time, and a second call has no effect. The lock does not affect other calls
	// of the FS.
	Lock(dir string) (unlock func() error, err error)
}

// A SpaceReporter is an [FS] that can say how much free space it has.
type SpaceReporter interface {
	// Room returns the number of bytes that this process can still write to the disk of a
	// directory. It may overlap all other calls.
	Room(dir string) (int64, error)
}
