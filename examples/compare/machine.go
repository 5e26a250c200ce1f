package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
)

// describeMachine describes the hardware, the operating system, the file system that holds dir, and
// the versions of Go and of the compared libraries.
func describeMachine(dir string) string {
	parts := []string{fmt.Sprintf("%d processors", runtime.NumCPU())}
	if model := readProcFileField("/proc/cpuinfo", "model name"); model != "" {
		parts[0] += " (" + model + ")"
	}
	if kib, err := strconv.Atoi(strings.TrimSuffix(readProcFileField("/proc/meminfo", "MemTotal"), " kB")); err == nil {
		parts = append(parts, fmt.Sprintf("%.0f GiB of memory", float64(kib)/(1<<20)))
	}
	if kind := fileSystemType(dir); kind != "" {
		parts = append(parts, kind)
	}
	system := runtime.GOOS + "/" + runtime.GOARCH
	if release, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		system += " " + strings.TrimSpace(string(release))
	}
	parts = append(parts, system, runtime.Version())
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range info.Deps {
			switch m.Path {
			case "github.com/nats-io/nats-server/v2", "github.com/twmb/franz-go":
				parts = append(parts, strings.TrimSuffix(m.Path[strings.Index(m.Path, "/")+1:], "/v2")+" "+m.Version)
			}
		}
	}
	return "Measured on: " + strings.Join(parts, ", ") + "."
}

// readProcFileField returns the first value with the given name in a /proc file. It returns "" if
// there is none, as on systems other than Linux.
func readProcFileField(file, name string) string {
	text, _ := os.ReadFile(file)
	for line := range strings.Lines(string(text)) {
		if key, value, _ := strings.Cut(line, ":"); strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// fileSystemType returns the type of the file system that holds dir, such as ext4, or "" if it is
// unknown.
func fileSystemType(dir string) (kind string) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return ""
	}
	mounts, _ := os.ReadFile("/proc/mounts")
	longest := ""
	for line := range strings.Lines(string(mounts)) {
		f := strings.Fields(line)
		if len(f) > 2 && len(f[1]) >= len(longest) && strings.HasPrefix(dir+"/", strings.TrimSuffix(f[1], "/")+"/") {
			longest, kind = f[1], f[2]
		}
	}
	return kind
}

// peakMemory returns the peak resident set size of a process in bytes, or 0 if it is unavailable.
// It does not use ru_maxrss, because a child process inherits that value from its parent.
func peakMemory(pid int) float64 {
	kib, err := strconv.Atoi(strings.TrimSuffix(readProcFileField(fmt.Sprintf("/proc/%d/status", pid), "VmHWM"), " kB"))
	if err != nil {
		return 0
	}
	return float64(kib) * 1024
}
