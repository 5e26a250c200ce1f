package fsutil

import "syscall"

// platformDataLossErrors are those of FreeBSD alone. UFS and ZFS return EINTEGRITY, 97, for a wrong
// checksum.
var platformDataLossErrors = []error{syscall.Errno(97)}
