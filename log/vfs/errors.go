package vfs

import (
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/log/internal/fsutil"
)

// Test for these errors with [errors.Is]. Package log exports the same values.
var (
	// ErrFailed means that a sync failed, or that written data could not be made durable for
	// another reason. Only a new process can find out what the disk has kept.
	ErrFailed = fsutil.ErrFailed
	// ErrCorrupt means that stored bytes differ from those that were written.
	ErrCorrupt = errors.New("log: corrupt")
	// ErrFull means that the disk has too little free space. Nothing was written.
	ErrFull = errors.New("log: disk is full")
	// ErrLocked means that a directory is already locked. See [LockedError].
	ErrLocked = errors.New("log: directory is locked")
)

// Transient reports whether err may pass by itself. Either the disk is full, or the process has
// no file descriptor or no memory left. Nothing was written, and another attempt may succeed.
// An error of a sync is never transient, because the disk may have lost what was to be synced.
func Transient(err error) bool {
	return (isFull(err) || fsutil.IsResourceShortage(err)) && !errors.Is(err, ErrFailed)
}

// DiskFull reports whether err says that the disk is full. Such an error is [Transient].
func DiskFull(err error) bool { return isFull(err) && !errors.Is(err, ErrFailed) }

// Unreadable reports whether an error of an open or a read says that data on the disk is lost.
// Either the bytes have changed, or the disk cannot read them.
func Unreadable(err error) bool {
	return (errors.Is(err, ErrCorrupt) || fsutil.IsDataLoss(err)) && !errors.Is(err, ErrFailed)
}

func isFull(err error) bool { return errors.Is(err, ErrFull) || fsutil.IsNoSpace(err) }

// RetryTransient calls step until its error is no longer [Transient], and returns that error. Use it
// if half of the work is done, so that the rest cannot be refused. step must allow repeated
// calls.
func RetryTransient(step func() error) error {
	for wait := time.Millisecond; ; wait = min(2*wait, time.Second) {
		err := step()
		if !Transient(err) {
			return err
		}
		time.Sleep(wait)
	}
}

// A LockedError names the process that has locked a directory. It matches [ErrLocked].
type LockedError struct {
	Dir    string
	Holder string // text such as "process 4711 on host"; empty: not known
}

func (e *LockedError) Error() string {
	holder := e.Holder
	if holder == "" {
		holder = "another holder"
	}
	return fmt.Sprintf("log: directory %s is locked by %s; stop that one, or use another directory", e.Dir, holder)
}

// Is makes errors.Is(err, ErrLocked) true.
func (e *LockedError) Is(target error) bool { return target == ErrLocked }
