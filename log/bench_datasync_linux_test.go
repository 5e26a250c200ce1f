package log_test

import (
	"os"
	"syscall"
)

// datasync makes the file's data durable in the cheapest way available.
func datasync(f *os.File) error { return syscall.Fdatasync(int(f.Fd())) }
