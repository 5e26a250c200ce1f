package vfs_test

import "syscall"

var systemErrors = []systemError{{syscall.EUCLEAN, classDataLoss}, {syscall.ENODATA, classDataLoss}, {syscall.EAGAIN, classOther}}
