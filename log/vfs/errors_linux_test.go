package vfs_test

import "syscall"

var systemErrors = []systemError{{syscall.EUCLEAN, lost}, {syscall.ENODATA, lost}, {syscall.EAGAIN, other}}
