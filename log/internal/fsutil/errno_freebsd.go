package fsutil

import "syscall"

// platformDataLossErrors is specific to FreeBSD, where UFS and ZFS return EINTEGRITY (97) for a
// checksum mismatch.
var platformDataLossErrors = []error{syscall.Errno(97)}
