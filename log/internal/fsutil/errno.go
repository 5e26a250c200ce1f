//go:build !plan9 && !windows

package fsutil

import (
	"slices"
	"syscall"
)

// What the errors of a POSIX system say. See fault.go.
var (
	fullErrors     = []error{syscall.ENOSPC, syscall.EDQUOT}
	shortageErrors = []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM}
	// ESTALE is what NFS says of a file that its server has lost.
	dataLossErrors        = slices.Concat([]error{syscall.EIO, syscall.EBADMSG, syscall.ESTALE}, platformDataLossErrors)
	syncUnsupportedErrors = []error{syscall.EINVAL, syscall.ENOTSUP, syscall.EOPNOTSUPP}
)

const (
	ErrNoSpace    = syscall.ENOSPC
	ErrReadOnlyFS = syscall.EROFS
)
