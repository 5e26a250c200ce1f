package fsutil

import (
	"errors"
	"syscall"
)

// Plan 9 says most of these in the words of each file server, so that no error matches
// them. See fault.go.
var (
	ErrNoSpace    = errors.New("no space left on device")
	ErrReadOnlyFS = errors.New("read-only file system")

	fullErrors            = []error{ErrNoSpace}
	shortageErrors        = []error{syscall.EMFILE}
	dataLossErrors        = []error{syscall.EIO}
	syncUnsupportedErrors []error
)
