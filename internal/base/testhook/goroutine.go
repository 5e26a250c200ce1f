package testhook

import (
	"bytes"
	"runtime"
	"strconv"
)

// GoroutineID returns the ID by which stack traces identify the calling goroutine.
func GoroutineID() int64 {
	var buf [32]byte // "goroutine 12 [running]:"
	id, _ := strconv.ParseInt(string(bytes.Fields(buf[:runtime.Stack(buf[:], false)])[1]), 10, 64)
	return id
}
