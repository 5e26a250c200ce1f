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

// What an error of the system says.
type meaning int

const (
	full  meaning = iota // the disk has no room
	short                // the process has no descriptor or no memory left
	lost                 // the disk has lost what was there
	other                // anything else
)

// A systemError is an error that this system returns. The table of each system is in its own
// file errno_*_test.go.
type systemError struct {
	err  error
	says meaning
}

var posixErrors = []systemError{
	{syscall.ENOSPC, full}, {syscall.EDQUOT, full},
	{syscall.EMFILE, short}, {syscall.ENFILE, short}, {syscall.ENOMEM, short},
	{syscall.EIO, lost}, {syscall.EBADMSG, lost}, {syscall.ESTALE, lost},
	{syscall.EROFS, other}, {syscall.EACCES, other}, {syscall.ENOENT, other}, {syscall.EFBIG, other},
}

// The disk returns each error of the system from each kind of call.
func TestWhatTheErrorsOfADiskSay(t *testing.T) {
	for _, e := range append(posixErrors, systemErrors...) {
		t.Run(fmt.Sprint(e.err), func(t *testing.T) {
			disk := logtest.NewDisk(vfs.NewMemFS())
			require.NoError(t, vfs.MakeDir(disk, "d"))
			judge := func(err error, transient, noRoom, unreadable bool) {
				t.Helper()
				require.ErrorIs(t, err, e.err)
				require.Equal(t, []bool{transient, noRoom, unreadable},
					[]bool{vfs.Transient(err), vfs.DiskFull(err), vfs.Unreadable(err)}, "%v", err)
			}
			for _, op := range []logtest.Op{logtest.Create, logtest.Write, logtest.Rename} {
				disk.FailNth(op, 1, e.err)
				judge(log.WriteFile(disk, "d/x", 1, 1, nil), e.says == full || e.says == short, e.says == full, e.says == lost)
			}
			disk.FailNth(logtest.Open, 1, e.err)
			_, err := log.ReadFile(disk, "d/x", 1, 1)
			judge(err, e.says == full || e.says == short, e.says == full, e.says == lost)

			// Nobody knows what a failed sync has written.
			disk.FailNth(logtest.Sync, 1, e.err)
			err = log.WriteFile(disk, "d/x", 1, 1, nil)
			require.ErrorIs(t, err, vfs.ErrFailed)
			judge(err, false, false, false)
		})
	}
	require.False(t, vfs.Transient(nil) || vfs.DiskFull(nil) || vfs.Unreadable(nil))
	require.True(t, vfs.Transient(&log.FullError{}) && vfs.DiskFull(&log.FullError{}))
	require.True(t, vfs.Unreadable(fmt.Errorf("read: %w", &log.CorruptError{})))
}

// Files were renamed or removed before the process ran out of descriptors: the names of the
// others become durable once it has some again.
func TestADirectoryIsSyncedOnceThereAreDescriptors(t *testing.T) {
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

// Some network file systems cannot sync a directory. The error says what to do.
func TestAFileSystemThatCannotSyncDirectories(t *testing.T) {
	disk := logtest.NewDisk(vfs.NewMemFS())
	require.NoError(t, vfs.MakeDir(disk, "mnt"))
	disk.Inject(logtest.Fault{Op: logtest.SyncDir, Every: 1, Err: syscall.EINVAL})
	unlock, err := vfs.LockDir(disk, "mnt")
	require.NoError(t, err, "that a directory which was there stays is not this process's doing")
	require.NoError(t, unlock())
	err = log.WriteFile(disk, "mnt/x", 1, 1, nil)
	require.ErrorIs(t, err, vfs.ErrFailed)
	require.ErrorIs(t, err, syscall.EINVAL)
	require.ErrorContains(t, err, "directory mnt cannot sync directories")
	require.ErrorContains(t, err, "use a directory on another file system")
}
