//go:build !freebsd && !linux && !plan9 && !windows

package fsutil

// platformDataLossErrors is empty on systems that report data loss only with POSIX errors.
var platformDataLossErrors []error
