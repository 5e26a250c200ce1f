//go:build unix

package log

import (
	"math"
	"syscall"
)

// processFiles returns how many files this process may have open.
func processFiles() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 2 * otherFiles
	}
	return countFiles(limit.Cur)
}

// countFiles returns a limit as an int. Its type differs among systems. Where it is signed, a
// negative one means no limit.
func countFiles[T int64 | uint64](n T) int { return int(min(uint64(n), math.MaxInt32)) }
