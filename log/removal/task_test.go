package removal_test

import (
	"fmt"
	"io/fs"
	"math/rand"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/log/removal"
	"github.com/samsalog/samsa/log/vfs"
)

const (
	marker    = "marker"
	fileBytes = 100
)

// newDisk returns a disk on which the files are durable.
func newDisk(t *testing.T, paths ...string) *logtest.Disk {
	disk := logtest.NewDisk(vfs.NewMemFS())
	for _, path := range paths {
		path = filepath.FromSlash(path)
		require.NoError(t, vfs.MakeDir(disk, filepath.Dir(path)))
		f, err := disk.Create(path)
		require.NoError(t, err)
		_, err = f.WriteAt(make([]byte, fileBytes), 0)
		require.NoError(t, err)
		require.NoError(t, f.Sync())
		require.NoError(t, f.Close())
		require.NoError(t, disk.SyncDir(filepath.Dir(path)))
	}
	return disk
}

func filesTask(disk vfs.FS, dir string, names ...string) *removal.Task {
	var paths []string
	for _, name := range names {
		paths = append(paths, filepath.Join(dir, name))
	}
	return removal.Files(disk, dir, paths)
}

func requireEntries(t *testing.T, disk vfs.FS, dir string, want ...string) {
	t.Helper()
	names, err := disk.ReadDir(dir)
	require.NoError(t, err)
	require.ElementsMatch(t, want, names)
}

func TestFilesRemovesOnlyItsPathsAndIgnoresMissingOnes(t *testing.T) {
	disk := newDisk(t, "a/1", "a/2", "a/3")
	require.NoError(t, filesTask(disk, "a", "1", "missing", "3").Run())
	requireEntries(t, disk, "a", "2")
	require.NoError(t, filesTask(disk, "a").Run())
	requireEntries(t, disk, "a", "2")
}

func TestDirKeepsItsMarkerUntilAllOtherFilesAreDurablyGone(t *testing.T) {
	dir := filepath.Join("data", "a")
	for seed := range int64(20) {
		for call, done := 1, false; !done; call++ {
			at := fmt.Sprintf("seed %d, call %d", seed, call)
			disk := newDisk(t, "data/a/1", "data/a/keys/2", "data/a/marker", "data/a/z", "data/b/1")
			disk.Crash(call)
			done = removal.Dir(disk, dir, marker).Run() == nil
			require.NoError(t, disk.PowerFailKeeping(0.5, rand.New(rand.NewSource(seed))))

			names, err := disk.ReadDir(dir)
			if done {
				require.ErrorIs(t, err, fs.ErrNotExist, at)
			} else if len(names) > 0 {
				require.Contains(t, names, marker, at)
			}
			require.NoError(t, removal.Dir(disk, dir, marker).Run(), at)
			requireEntries(t, disk, "data", "b")
		}
	}
}

// The fake disk makes the removal of a directory durable at once, unlike a real one.
func TestDirSyncsItsParentLast(t *testing.T) {
	for _, exists := range []bool{true, false} {
		disk := newDisk(t, "data/a/marker", "data/b/1")
		dir := filepath.Join("data", "a")
		if !exists {
			require.NoError(t, logtest.RemoveTree(disk, dir))
		}
		disk.Inject(logtest.Fault{Op: logtest.SyncDir, Name: "data", Err: syscall.EIO})
		require.ErrorIs(t, removal.Dir(disk, dir, marker).Run(), vfs.ErrFailed)
		requireEntries(t, disk, "data", "b")
	}
}

func TestDirResumesAfterAnErrorAtAnyCall(t *testing.T) {
	for call := 1; call <= 30; call++ {
		disk := newDisk(t, "data/a/1", "data/a/keys/2", "data/a/marker", "data/b/1")
		end := disk.Inject(logtest.Fault{Op: logtest.Read | logtest.Remove, Nth: call, Err: syscall.EIO})
		task := removal.Dir(disk, filepath.Join("data", "a"), marker)
		if task.Run() != nil {
			end()
			if names, _ := disk.ReadDir(filepath.Join("data", "a")); len(names) > 0 {
				require.Contains(t, names, marker, "call %d", call)
			}
			require.NoError(t, task.Run(), "call %d", call)
		}
		end()
		requireEntries(t, disk, "data", "b")
	}
}

func TestDirListsItsFilesOnlyOnce(t *testing.T) {
	disk := newDisk(t, "a/1", "a/2", "a/3", "a/4", "a/marker")
	listings := 0
	disk.Before(func(op logtest.Op, name string) {
		if op == logtest.Read && name == "a" {
			listings++
		}
	})
	require.NoError(t, removal.Dir(disk, "a", marker).Run())
	require.Equal(t, 3, listings, "the other two find it emptied, and still present")
}

func TestTaskRemovesTheOtherFilesIfOneFails(t *testing.T) {
	for _, removesDir := range []bool{false, true} {
		disk := newDisk(t, "a/1", "a/2", "a/3", "a/4", "a/marker")
		task := filesTask(disk, "a", "1", "2", "3", "4")
		if removesDir {
			task = removal.Dir(disk, "a", marker)
		}
		disk.Inject(logtest.Fault{Op: logtest.Remove, Name: "1", Err: syscall.EIO})
		disk.Inject(logtest.Fault{Op: logtest.Remove, Name: "3", Err: syscall.EBUSY})
		require.ErrorIs(t, task.Run(), syscall.EIO)
		requireEntries(t, disk, "a", "1", "3", marker)
		require.NoError(t, task.Run())
		require.LessOrEqual(t, disk.Used(), int64(fileBytes))
	}
}

func TestFilesRetriesOnlyTheFailedRemovals(t *testing.T) {
	disk := newDisk(t, "a/1", "a/2")
	task := filesTask(disk, "a", "1", "2")
	disk.Inject(logtest.Fault{Op: logtest.Remove, Name: "2", Err: syscall.EIO})
	require.ErrorIs(t, task.Run(), syscall.EIO)
	var removed []string
	disk.Before(func(op logtest.Op, name string) {
		if op == logtest.Remove {
			removed = append(removed, filepath.Base(name))
		}
	})
	require.NoError(t, task.Run())
	require.Equal(t, []string{"2"}, removed)
}
