package vfs_test

import "syscall"

var systemErrors = []systemError{
	{syscall.Errno(39), full}, {syscall.Errno(112), full}, {syscall.Errno(1295), full},
	{syscall.Errno(4), short}, {syscall.Errno(8), short}, {syscall.Errno(14), short}, {syscall.Errno(32), short},
	{syscall.Errno(1450), short}, {syscall.Errno(1455), short},
	{syscall.Errno(23), lost}, {syscall.Errno(27), lost}, {syscall.Errno(30), lost}, {syscall.Errno(323), lost},
	{syscall.Errno(483), lost}, {syscall.Errno(1117), lost}, {syscall.Errno(1392), lost}, {syscall.Errno(1393), lost},
	{syscall.ERROR_ACCESS_DENIED, other}, {syscall.ERROR_PATH_NOT_FOUND, other},
}
