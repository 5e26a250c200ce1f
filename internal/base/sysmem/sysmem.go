// Package sysmem determines how much memory the process may use.
//
// That is the lowest of GOMEMLIMIT and, on Linux, the machine's memory and the limits of its cgroup. The limits of
// ancestor cgroups and memory.high count too. A 32-bit process may use at most 2 GiB.
package sysmem

import (
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
)

// fallbackProcessMemory is assumed if the process's memory limit cannot be determined.
const fallbackProcessMemory = 4 << 30

// addressSpace is the memory that a process can count on addressing. With 32 bits, the system may
// reserve the upper half.
const addressSpace = min(1<<(strconv.IntSize-1), math.MaxInt64)

// Available returns the minimum of GOMEMLIMIT, the cgroup limits and the machine's memory, in bytes. The
// last two are known only on Linux.
func Available() int64 {
	return min(processMemoryLimit(readTextFile, debug.SetMemoryLimit(-1)), addressSpace)
}

// BudgetDivisor returns the number by which a process with the given bytes of memory divides its budgets for
// requests in flight. They have their full size from 2 GiB, and an eighth of it up to 256 MiB.
func BudgetDivisor(memory int64) int {
	const fullSizeMemory = 2 << 30
	return int(1 + (fullSizeMemory-1)/max(memory, fullSizeMemory/8))
}

func readTextFile(name string) string {
	b, _ := os.ReadFile(name) // a missing file imposes no limit
	return string(b)
}

// processMemoryLimit returns the number of bytes available to this process. goLimit is GOMEMLIMIT,
// or math.MaxInt64 if that is not set.
func processMemoryLimit(read func(file string) string, goLimit int64) int64 {
	limit := goLimit
	for _, file := range cgroupLimitFiles(read("/proc/self/cgroup")) {
		if n, err := strconv.ParseInt(strings.TrimSpace(read(file)), 10, 64); err == nil && n > 0 {
			limit = min(limit, n) // for no limit, cgroup v2 has "max" and v1 a huge number
		}
	}
	for line := range strings.Lines(read("/proc/meminfo")) {
		f := strings.Fields(line)
		if len(f) == 3 && f[0] == "MemTotal:" {
			if n, err := strconv.ParseInt(f[1], 10, 64); err == nil && n > 0 {
				return min(limit, n<<10)
			}
		}
	}
	if limit == math.MaxInt64 {
		return fallbackProcessMemory
	}
	return limit
}

// cgroupLimitFiles returns the files that may limit a process's memory, given the contents of
// /proc/self/cgroup. They include those of all ancestor groups, whose limits also apply.
//
// Above memory.high, the kernel does not kill a process, but throttles it so heavily that it misses its
// heartbeats.
func cgroupLimitFiles(groups string) []string {
	var files []string
	for line := range strings.Lines(groups) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) < 3 {
			continue
		}
		root, names := "/sys/fs/cgroup", []string{"memory.max", "memory.high"}
		if f[1] != "" { // cgroup v1
			root, names = root+"/memory", []string{"memory.limit_in_bytes"}
		}
		if f[1] != "" && f[1] != "memory" {
			continue
		}
		for dir := path.Clean("/" + f[2]); ; dir = path.Dir(dir) {
			for _, name := range names {
				files = append(files, path.Join(root, dir, name))
			}
			if dir == "/" { // a container sees its own group at the root
				break
			}
		}
	}
	return files
}
