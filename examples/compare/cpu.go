package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// A usage is processor time: that of this program, and that of the brokers in processes of their own.
type usage struct {
	self, brokers time.Duration
}

// usageOf adds up the processor time so far. It returns false if this system does not tell that of the brokers.
func usageOf(pids []int) (u usage, ok bool) {
	u.self = processorTime()
	for _, pid := range pids {
		t := processorTimeOf(pid)
		if t == 0 {
			return u, false
		}
		u.brokers += t
	}
	return u, u.self > 0
}

// processorTimeOf returns the processor time of another process, in steps of 10 ms; 0: not known on this system.
func processorTimeOf(pid int) time.Duration {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:])) // the name may have spaces
	if len(fields) < 13 {
		return 0
	}
	user, _ := strconv.ParseInt(fields[11], 10, 64)
	system, _ := strconv.ParseInt(fields[12], 10, 64)
	return time.Duration(user+system) * 10 * time.Millisecond
}
