package log_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// runSequentially calls do with each of 0 to n-1 in order.
func runSequentially(n int, do func(i int)) {
	for i := range n {
		do(i)
	}
}

// All files become durable, except for one whose creation fails and one that already had an error.
// Each directory is synced once.
func TestWriteFilesContinuesAfterErrors(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	require.NoError(t, log.MakeDir(disk, "a"))
	require.NoError(t, log.MakeDir(disk, "b"))
	var files []log.SmallFile
	for i := range 6 {
		name := filepath.Join([]string{"a", "b"}[i%2], fmt.Sprint(i))
		files = append(files, log.SmallFile{Name: name, Magic: 7, Version: 1, Payload: []byte(name)})
	}
	syncs := 0
	disk.Before(func(op logtest.Op, _ string) {
		if op == logtest.SyncDir {
			syncs++
		}
	})
	disk.Inject(logtest.Fault{Op: logtest.Create, Name: "1.tmp", Err: syscall.ENOSPC})
	before := errors.New("before")
	errs := log.WriteFiles(disk, files, []error{5: before}, runSequentially)
	require.Equal(t, 2, syncs)
	require.NoError(t, disk.PowerFail(nil))
	for i, f := range files {
		b, err := log.ReadFile(disk, f.Name, 7, 1)
		switch i {
		case 1:
			require.ErrorIs(t, errs[i], syscall.ENOSPC)
			require.Error(t, err)
		case 5:
			require.Equal(t, before, errs[i])
			require.Error(t, err)
		default:
			require.NoError(t, errs[i])
			require.NoError(t, err)
			require.Equal(t, f.Payload, b)
		}
	}
}

// A failed sync yields ErrFailed only for the files that it covers.
func TestWriteFilesReportsFailedSyncPerFile(t *testing.T) {
	for _, op := range []logtest.Op{logtest.Sync, logtest.SyncDir} {
		disk := logtest.NewDisk(log.NewMemFS())
		require.NoError(t, log.MakeDir(disk, "a"))
		require.NoError(t, log.MakeDir(disk, "b"))
		disk.FailNth(op, 2, syscall.EIO)
		errs := log.WriteFiles(disk, []log.SmallFile{{Name: "a/f"}, {Name: "b/f"}}, make([]error, 2), runSequentially)
		require.NoError(t, errs[0])
		require.ErrorIs(t, errs[1], log.ErrFailed)
	}
}
