//go:build !freebsd && !linux && !plan9 && !windows

package fsutil

// platformDataLossErrors are errors for lost bytes that POSIX does not name.
var platformDataLossErrors []error
