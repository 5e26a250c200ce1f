//go:build !plan9 && !windows

package fsutil

import (
	"slices"
	"syscall"
)

// These lists classify the errors of POSIX systems.
var (
	diskFullErrors         = []error{syscall.ENOSPC, syscall.EDQUOT}
	resourceShortageErrors = []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM}
	// NFS returns ESTALE for a file that the server no longer has.
	dataLossErrors        = slices.Concat([]error{syscall.EIO, syscall.EBADMSG, syscall.ESTALE}, platformDataLossErrors)
	syncUnsupportedErrors = []error{syscall.EINVAL, syscall.ENOTSUP, syscall.EOPNOTSUPP}
)

// ErrNoSpace and ErrReadOnlyFS are the system's errors for a full and a read-only file system.
const (
	ErrNoSpace    = syscall.ENOSPC
	ErrReadOnlyFS = syscall.EROFS
)
