//go:build !freebsd && !linux && !windows

package vfs_test

var systemErrors []systemError // this system has only the POSIX errors
