package vfs_test

import "syscall"

var systemErrors = []systemError{{syscall.Errno(97), classDataLoss}}
