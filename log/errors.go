package log

import (
	"errors"
	"fmt"
)

// The errors of a log. Test for them with [errors.Is].
var (
	// ErrClosed: the log was closed before the call, or while the call waited.
	ErrClosed = errors.New("log: closed")
	// ErrOutOfRange: the log does not have that offset. See [RangeError].
	ErrOutOfRange = errors.New("log: offset out of range")
	// ErrNewer: a later version of this package has written the file. Nothing was changed.
	ErrNewer = errors.New("log: written by a newer release; open it with that one")
	// ErrUnsupported: the batch uses a feature that this version cannot read, such as
	// an unknown codec.
	ErrUnsupported = errors.New("log: unsupported")
	// ErrShort: the bytes end before the batch does.
	ErrShort = errors.New("log: incomplete batch")
	// ErrTooLarge: the batch is above Config.MaxBatchBytes, or its records expand to more than
	// their limit.
	ErrTooLarge = errors.New("log: batch too large")
	// ErrOutOfOrder: the offset does not follow the end of the log, or the epoch is older than
	// the last one. Nothing was written.
	ErrOutOfOrder = errors.New("log: out of order")
	// ErrReadOnly: the log was opened with [View]. Nothing was written.
	ErrReadOnly = errors.New("log: opened for reading alone")
)

// A RangeError names an offset that the log does not have. It matches [ErrOutOfRange].
//
// If Want is below First, the record was removed: read from First on. If Want is above Next,
// the record was never written here.
type RangeError struct {
	Want  Offset // the offset asked for
	First Offset // the oldest offset in the log
	Next  Offset // the offset that the next record will get
}

func (e *RangeError) Error() string {
	return fmt.Sprintf("log: offset %d is not in [%d, %d)", e.Want, e.First, e.Next)
}

// Is makes errors.Is(err, ErrOutOfRange) true.
func (e *RangeError) Is(target error) bool { return target == ErrOutOfRange }

// A CorruptError says which bytes are damaged, and which check has found it. It matches
// [ErrCorrupt].
type CorruptError struct {
	File   string // name without its directory; empty: the bytes are in memory
	At     int64  // byte position of the damaged batch in the file
	Offset Offset // the offset expected there; -1: not known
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

// badBatch is the CorruptError of a batch that is not in a file.
func badBatch(reason string) error { return &CorruptError{Offset: -1, Reason: reason} }

// place returns err with the place of a batch filled in, if it is a
// CorruptError of a batch in memory.
func place(err error, file string, at int64, offset Offset) error {
	if e, ok := errors.AsType[*CorruptError](err); ok && e.File == "" {
		return &CorruptError{File: file, At: at, Offset: offset, Reason: e.Reason}
	}
	if errors.Is(err, ErrShort) {
		return &CorruptError{File: file, At: at, Offset: offset, Reason: "the file ends within the batch"}
	}
	return fmt.Errorf("%s at byte %d: %w", file, at, err)
}
