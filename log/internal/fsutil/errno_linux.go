package fsutil

import "syscall"

// platformDataLossErrors are those of Linux alone. XFS and ext4 return EUCLEAN for damaged
// metadata. The block layer returns ENODATA for a sector that the disk cannot read.
var platformDataLossErrors = []error{syscall.EUCLEAN, syscall.ENODATA}
