package main

import (
	"os"
	"syscall"
)

// syncData makes the contents of f durable, but not its modification time.
func syncData(f *os.File) error { return syscall.Fdatasync(int(f.Fd())) }
