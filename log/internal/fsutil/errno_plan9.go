package fsutil

import (
	"errors"
	"syscall"
)

// Plan 9 has no error numbers, and each file server words its errors differently, so most real
// errors match none of these values.
var (
	ErrNoSpace    = errors.New("no space left on device")
	ErrReadOnlyFS = errors.New("read-only file system")

	diskFullErrors         = []error{ErrNoSpace}
	resourceShortageErrors = []error{syscall.EMFILE}
	dataLossErrors         = []error{syscall.EIO}
	syncUnsupportedErrors  []error
)
