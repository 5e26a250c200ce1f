package log

import (
	"errors"
	"fmt"
)

// Test for these errors with [errors.Is]. See also [ErrFailed], [ErrCorrupt], [ErrFull] and
// [ErrLocked].
var (
	// ErrClosed means that the log was closed before the call, or while the call was waiting.
	ErrClosed = errors.New("log: closed")
	// ErrOutOfRange means that the offset is not in the log. See [RangeError].
	ErrOutOfRange = errors.New("log: offset out of range")
	// ErrNewer means that a file was written in a newer format version. Nothing was changed.
	ErrNewer = errors.New("log: written by a newer release; open it with that one")
	// ErrUnsupported means that a batch uses a feature that this version does not support, such as
	// an unknown codec.
	ErrUnsupported = errors.New("log: unsupported")
	// ErrShort means that the data ends in the middle of a batch.
	ErrShort = errors.New("log: incomplete batch")
	// ErrTooLarge means that a batch exceeds Config.MaxBatchBytes, the limit on its decompressed
	// size, or [MaxHeaders].
	ErrTooLarge = errors.New("log: batch too large")
	// ErrOutOfOrder means that a batch does not begin at the end of the log, or that its epoch is
	// older than the last one. Nothing was written.
	ErrOutOfOrder = errors.New("log: out of order")
	// ErrReadOnly means that the log was opened with [View]. Nothing was written.
	ErrReadOnly = errors.New("log: opened for reading alone")
)

// A RangeError reports an offset that is not in the log. It matches [ErrOutOfRange].
//
// If Want is below First, the record has been removed, and reading can resume at First. If Want is
// above Next, the record has not been written to this log.
type RangeError struct {
	Want  Offset // the requested offset
	First Offset // the oldest offset in the log
	Next  Offset // the offset that the next record will get
}

func (e *RangeError) Error() string {
	return fmt.Sprintf("log: offset %d is not in [%d, %d)", e.Want, e.First, e.Next)
}

// Is makes errors.Is(err, ErrOutOfRange) true.
func (e *RangeError) Is(target error) bool { return target == ErrOutOfRange }

// A CorruptError reports the location of corrupt data and the check that detected it. It matches
// [ErrCorrupt].
type CorruptError struct {
	File   string // base name of the file, or empty for data in memory
	At     int64  // byte position of the corrupt batch in the file
	Offset Offset // offset expected at that position, or -1 if unknown
	Reason string // the check that failed, such as "checksum"
}

func (e *CorruptError) Error() string {
	switch {
	case e.File == "":
		return "log: bad batch: " + e.Reason
	case e.Offset < 0:
		return fmt.Sprintf("log: %s at byte %d: %s", e.File, e.At, e.Reason)
	}
	return fmt.Sprintf("log: %s at byte %d, offset %d: %s", e.File, e.At, e.Offset, e.Reason)
}

// Is makes errors.Is(err, ErrCorrupt) true.
func (e *CorruptError) Is(target error) bool { return target == ErrCorrupt }

// corruptBatchError returns a CorruptError without a location. errorWithFileLocation can add one.
func corruptBatchError(reason string) error { return &CorruptError{Offset: -1, Reason: reason} }

// errorWithFileLocation adds the file, position and offset of a batch to err. ErrShort becomes a
// CorruptError, because a file must not end in the middle of a batch.
func errorWithFileLocation(err error, file string, at int64, offset Offset) error {
	if e, ok := errors.AsType[*CorruptError](err); ok && e.File == "" {
		return &CorruptError{File: file, At: at, Offset: offset, Reason: e.Reason}
	}
	if errors.Is(err, ErrShort) {
		return &CorruptError{File: file, At: at, Offset: offset, Reason: "the file ends within the batch"}
	}
	return fmt.Errorf("%s at byte %d: %w", file, at, err)
}
