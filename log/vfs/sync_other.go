//go:build !linux

package vfs

import "os"

// datasync makes a file's contents durable. On macOS, File.Sync uses F_FULLFSYNC, because fsync(2)
// does not flush the drive's cache there.
func datasync(f *os.File) error { return f.Sync() }
