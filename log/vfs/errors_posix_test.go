//go:build !freebsd && !linux && !windows

package vfs_test

var systemErrors []systemError // POSIX names all that count here
