package fsutil

import "syscall"

// platformDataLossErrors is specific to Linux. XFS and ext4 return EUCLEAN for corrupt metadata,
// and the block layer returns ENODATA for an unreadable sector.
var platformDataLossErrors = []error{syscall.EUCLEAN, syscall.ENODATA}
