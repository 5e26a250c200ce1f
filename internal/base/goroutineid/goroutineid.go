// Package goroutineid identifies goroutines.
package goroutineid

import (
	"bytes"
	"runtime"
	"strconv"
)

// Current returns the number by which stack traces identify the calling goroutine. It walks the stack,
// which takes microseconds.
func Current() int64 {
	var buf [32]byte // "goroutine 12 [running]:"
	id, _ := strconv.ParseInt(string(bytes.Fields(buf[:runtime.Stack(buf[:], false)])[1]), 10, 64)
	return id
}
