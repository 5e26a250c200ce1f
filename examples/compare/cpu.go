package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// A cpuUsage holds the CPU time consumed by this process and by separate broker processes.
type cpuUsage struct {
	self, brokers time.Duration
}

// readCPUUsage returns the CPU time consumed so far by this process and by the brokers with the
// given process IDs. It returns false if any of these times is unavailable.
func readCPUUsage(pids []int) (u cpuUsage, ok bool) {
	u.self = cpuTime()
	for _, pid := range pids {
		t := processCPUTime(pid)
		if t == 0 {
			return u, false
		}
		u.brokers += t
	}
	return u, u.self > 0
}

// processCPUTime returns the CPU time of another process, at a resolution of 10 ms, or 0 if it is
// unavailable.
func processCPUTime(pid int) time.Duration {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	// Skip the command name, which may contain spaces.
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	if len(fields) < 13 {
		return 0
	}
	user, _ := strconv.ParseInt(fields[11], 10, 64)
	system, _ := strconv.ParseInt(fields[12], 10, 64)
	return time.Duration(user+system) * 10 * time.Millisecond
}
