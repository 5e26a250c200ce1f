package vfs_test

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/log/vfs"
)

// An errorClass is the expected classification of a system error.
type errorClass int

const (
	classDiskFull         errorClass = iota // the disk is full
	classResourceShortage                   // the process is out of file descriptors or memory
	classDataLoss                           // stored data is unreadable
	classOther                              // anything else
)

// A systemError is a test case: an error and its class. The cases that are specific to one
// operating system are in errors_*_test.go.
type systemError struct {
	err   error
	class errorClass
}

var posixErrors = []systemError{
	{syscall.ENOSPC, classDiskFull}, {syscall.EDQUOT, classDiskFull},
	{syscall.EMFILE, classResourceShortage}, {syscall.ENFILE, classResourceShortage}, {syscall.ENOMEM, classResourceShortage},
	{syscall.EIO, classDataLoss}, {syscall.EBADMSG, classDataLoss}, {syscall.ESTALE, classDataLoss},
	{syscall.EROFS, classOther}, {syscall.EACCES, classOther}, {syscall.ENOENT, classOther}, {syscall.EFBIG, classOther},
}

// Each system error is injected into each kind of file operation.
func TestSystemErrorsAreClassified(t *testing.T) {
	for _, e := range append(posixErrors, systemErrors...) {
		t.Run(fmt.Sprint(e.err), func(t *testing.T) {
			disk := logtest.NewDisk(vfs.NewMemFS())
			require.NoError(t, vfs.MakeDir(disk, "d"))
			requireClass := func(err error, transient, diskFull, unreadable bool) {
				t.Helper()
				require.ErrorIs(t, err, e.err)
				require.Equal(t, []bool{transient, diskFull, unreadable},
					[]bool{vfs.Transient(err), vfs.DiskFull(err), vfs.Unreadable(err)}, "%v", err)
			}
			for _, op := range []logtest.Op{logtest.Create, logtest.Write, logtest.Rename} {
				disk.FailNth(op, 1, e.err)
				requireClass(log.WriteFile(disk, "d/x", 1, 1, nil), e.class == classDiskFull || e.class == classResourceShortage, e.class == classDiskFull, e.class == classDataLoss)
			}
			disk.FailNth(logtest.Open, 1, e.err)
			_, err := log.ReadFile(disk, "d/x", 1, 1)
			requireClass(err, e.class == classDiskFull || e.class == classResourceShortage, e.class == classDiskFull, e.class == classDataLoss)

			// A failed sync is a disk failure, whatever its cause.
			disk.FailNth(logtest.Sync, 1, e.err)
			err = log.WriteFile(disk, "d/x", 1, 1, nil)
			require.ErrorIs(t, err, vfs.ErrFailed)
			requireClass(err, false, false, false)
		})
	}
	require.False(t, vfs.Transient(nil) || vfs.DiskFull(nil) || vfs.Unreadable(nil))
	require.True(t, vfs.Transient(&log.FullError{}) && vfs.DiskFull(&log.FullError{}))
	require.True(t, vfs.Unreadable(fmt.Errorf("read: %w", &log.CorruptError{})))
}

// SyncDir retries while the process is out of file descriptors, so that earlier changes to the
// directory still become durable.
func TestSyncDirWaitsForFileDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := logtest.NewDisk(vfs.NewMemFS())
		require.NoError(t, vfs.MakeDir(disk, "d"))
		_, err := disk.Create("d/x")
		require.NoError(t, err)
		end := disk.Inject(logtest.Fault{Op: logtest.SyncDir, Every: 1, Err: syscall.EMFILE})
		time.AfterFunc(time.Minute, end)
		began := time.Now()
		require.NoError(t, vfs.SyncDir(disk, "d"))
		require.InDelta(t, time.Minute, time.Since(began), float64(time.Second))
		require.NoError(t, disk.PowerFail(nil))
		names, err := disk.ReadDir("d")
		require.NoError(t, err)
		require.Equal(t, []string{"x"}, names)
	})
}

// Some network file systems cannot sync a directory. The error must name the remedy.
func TestUnsupportedDirectorySyncIsExplained(t *testing.T) {
	disk := logtest.NewDisk(vfs.NewMemFS())
	require.NoError(t, vfs.MakeDir(disk, "mnt"))
	disk.Inject(logtest.Fault{Op: logtest.SyncDir, Every: 1, Err: syscall.EINVAL})
	unlock, err := vfs.LockDir(disk, "mnt")
	require.NoError(t, err, "an existing directory need not be syncable")
	require.NoError(t, unlock())
	err = log.WriteFile(disk, "mnt/x", 1, 1, nil)
	require.ErrorIs(t, err, vfs.ErrFailed)
	require.ErrorIs(t, err, syscall.EINVAL)
	require.ErrorContains(t, err, "directory mnt cannot sync directories")
	require.ErrorContains(t, err, "use a directory on another file system")
}
