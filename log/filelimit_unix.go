//go:build unix

package log

import (
	"math"
	"syscall"
)

// processFileLimit returns the limit on this process's open files.
func processFileLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 2 * defaultFileLimit
	}
	return rlimitToInt(limit.Cur)
}

// rlimitToInt converts a resource limit, whose type depends on the system, to an int. Where the
// type is signed, a negative value means unlimited.
func rlimitToInt[T int64 | uint64](n T) int { return int(min(uint64(n), math.MaxInt32)) }
