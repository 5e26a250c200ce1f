package vfs

import (
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
)

// memoryShare is the part of the process's memory that a MemFS may take by default. The garbage
// collector may let the heap grow to twice of what is in use, and the program needs memory too.
const memoryShare = 4

// unknownMemory is assumed where the system does not say how much memory the process may use.
const unknownMemory = 4 << 30

// NewLimitedMemFS returns an empty disk with room for so many bytes. It does not refuse writes
// itself. It tells a [Space] how much room is left, and logs that share the Space refuse records
// when there is too little.
//
// If bytes is 0, the disk has a quarter of the memory that this process may use. That is the
// least of GOMEMLIMIT, the limits of its control groups, and the machine's memory. Only Linux
// tells the last two. On other systems the process counts as one that may use 4 GiB, unless
// GOMEMLIMIT is set.
func NewLimitedMemFS(bytes int64) *MemFS {
	m := NewMemFS()
	if m.limit = bytes; bytes <= 0 {
		m.limit = processMemory(readText, debug.SetMemoryLimit(-1)) / memoryShare
	}
	return m
}

// Room implements [SpaceReporter].
func (m *MemFS) Room(string) (int64, error) {
	if m.limit == math.MaxInt64 {
		return m.limit, nil
	}
	return max(m.limit-m.used.Load(), 0), nil
}

// Used returns how many bytes of memory the files take.
func (m *MemFS) Used() int64 { return m.used.Load() }

func readText(name string) string {
	b, _ := os.ReadFile(name) // a file that is not there limits nothing
	return string(b)
}

// processMemory returns how many bytes this process may use. goLimit is GOMEMLIMIT, or
// math.MaxInt64.
func processMemory(read func(file string) string, goLimit int64) int64 {
	least := goLimit
	for _, file := range groupFiles(read("/proc/self/cgroup")) {
		if n, err := strconv.ParseInt(strings.TrimSpace(read(file)), 10, 64); err == nil && n > 0 {
			least = min(least, n) // without a limit, version 2 says "max", and version 1 a huge number
		}
	}
	for line := range strings.Lines(read("/proc/meminfo")) {
		f := strings.Fields(line)
		if len(f) == 3 && f[0] == "MemTotal:" {
			if n, err := strconv.ParseInt(f[1], 10, 64); err == nil && n > 0 {
				return min(least, n<<10)
			}
		}
	}
	if least == math.MaxInt64 {
		return unknownMemory
	}
	return least
}

// groupFiles returns the files that may limit the memory of a process, by the text of its file
// /proc/self/cgroup. The limit of each group holds for the groups below it.
func groupFiles(groups string) []string {
	var files []string
	for line := range strings.Lines(groups) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) < 3 {
			continue
		}
		root, name := "/sys/fs/cgroup", "memory.max"
		if f[1] != "" { // version 1
			root, name = root+"/memory", "memory.limit_in_bytes"
		}
		if f[1] != "" && f[1] != "memory" {
			continue
		}
		for dir := path.Clean("/" + f[2]); ; dir = path.Dir(dir) {
			files = append(files, path.Join(root, dir, name))
			if dir == "/" { // a container sees its own group there
				break
			}
		}
	}
	return files
}
