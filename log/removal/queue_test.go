package removal_test

import (
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/log/removal"
)

func always() bool { return true }

func newQueue(t *testing.T) *removal.Queue {
	return removal.NewQueue(func(dir string, err error) { t.Errorf("removal in %s: %v", dir, err) })
}

func slowDownRemovals(disk *logtest.Disk) {
	disk.Before(func(op logtest.Op, _ string) {
		if op == logtest.Remove {
			time.Sleep(time.Second)
		}
	})
}

func TestQueueRotatesAmongLogsBeforeItRemovesDirectories(t *testing.T) {
	disk := newDisk(t, "a/1", "a/2", "a/3", "b/1", "b/2", "x/1", "x/marker", "y/1", "y/marker")
	var removed []string
	disk.Before(func(op logtest.Op, name string) {
		if op == logtest.Remove {
			removed = append(removed, filepath.ToSlash(name))
		}
	})
	q := newQueue(t)
	q.Add(removal.Dir(disk, "x", marker))
	q.Add(filesTask(disk, "a", "1", "2", "3"))
	q.Add(removal.Dir(disk, "y", marker))
	q.Add(filesTask(disk, "b", "1", "2"))
	require.Empty(t, removed)
	q.RemoveWhile(always)
	require.Equal(t, []string{"a/1", "b/1", "a/2", "b/2", "a/3", "x/1", "x/marker", "x", "y/1", "y/marker", "y"}, removed)
}

func TestQueueReportsItsWork(t *testing.T) {
	disk := newDisk(t, "a/1", "x/marker")
	q := newQueue(t)
	require.False(t, q.HasReady())
	q.Add(filesTask(disk, "a", "1"))
	require.Len(t, q.Changed(), 1)
	require.False(t, q.HasReadyDirs())
	require.Empty(t, q.Dirs())
	idle := q.Idle()
	q.Add(removal.Dir(disk, "x", marker))
	require.True(t, q.HasReadyDirs())
	require.Equal(t, []string{"x"}, q.Dirs())

	q.RemoveWhile(func() bool { return disk.Used() > fileBytes })
	require.False(t, chans.IsClosed(idle))
	q.RemoveWhile(always)
	require.True(t, chans.IsClosed(idle))
	require.False(t, q.HasReady())
	require.Empty(t, q.Dirs())
}

func TestNilQueueIsEmpty(t *testing.T) {
	var q *removal.Queue
	disk := newDisk(t, "a/1")
	disk.Limit(fileBytes + 7)
	free, err := q.MakeRoom(disk, "a", 50)
	require.NoError(t, err)
	require.EqualValues(t, 7, free)
	require.NoError(t, q.Finish("a"))
	require.Empty(t, q.Dirs())
	require.False(t, q.HasReadyDirs())
}

func TestMakeRoomRemovesOnlyAsMuchAsIsNeeded(t *testing.T) {
	for want, wantFree := range map[int64]int64{0: 0, 1: 100, 100: 100, 101: 200, 1000: 300} {
		disk := newDisk(t, "a/1", "a/2", "a/3")
		disk.Limit(disk.Used())
		q := newQueue(t)
		q.Add(filesTask(disk, "a", "1", "2", "3"))
		free, err := q.MakeRoom(disk, "a", want)
		require.NoError(t, err)
		require.Equal(t, wantFree, free, "%d bytes wanted", want)
	}
}

func TestMakeRoomCountsTheWorkersFile(t *testing.T) {
	for _, names := range [][]string{{"1"}, {"1", "2", "3"}} {
		synctest.Test(t, func(t *testing.T) {
			disk := newDisk(t, "a/1", "a/2", "a/3")
			disk.Limit(disk.Used())
			slowDownRemovals(disk)
			q := newQueue(t)
			q.Add(filesTask(disk, "a", names...))
			began := time.Now()
			go q.RemoveWhile(always)
			synctest.Wait()

			free, err := q.MakeRoom(disk, "a", fileBytes)
			require.NoError(t, err)
			require.EqualValues(t, fileBytes, free)
			require.Equal(t, time.Second, time.Since(began))
			q.RemoveWhile(always)
			require.Len(t, names, int(time.Since(began)/time.Second), "one file at a time")
		})
	}
}

func TestFinishRemovesTheFilesOfOneDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newDisk(t, "a/1", "a/2", "a/3", "b/1", "b/2", "c/marker")
		slowDownRemovals(disk)
		q := newQueue(t)
		q.Add(filesTask(disk, "a", "1", "2"))
		q.Add(filesTask(disk, "b", "1", "2"))
		q.Add(filesTask(disk, "a", "3"))
		q.Add(removal.Dir(disk, "c", marker))
		began := time.Now()
		go q.RemoveWhile(func() bool { return time.Now().Equal(began) })
		synctest.Wait()

		require.NoError(t, q.Finish("c"))
		require.Zero(t, time.Since(began), "c has no queued files")
		require.NoError(t, q.Finish("a"))
		require.Equal(t, 3*time.Second, time.Since(began))
		requireEntries(t, disk, "a")
		requireEntries(t, disk, "b", "1", "2")

		_, err := disk.Create(filepath.Join("a", "3"))
		require.NoError(t, err)
		require.NoError(t, q.Finish("b"))
		q.RemoveWhile(always)
		requireEntries(t, disk, "a", "3")
	})
}

func TestFailedTaskWaitsForRetryAndKeepsItsNames(t *testing.T) {
	disk := newDisk(t, "a/stuck", "a/2", "b/1", "c/stuck", "x/stuck", "x/marker")
	var failed []string
	q := removal.NewQueue(func(dir string, err error) {
		require.ErrorIs(t, err, syscall.EPERM)
		failed = append(failed, dir)
	})
	end := disk.Inject(logtest.Fault{Op: logtest.Remove, Name: "stuck", Every: 1, Err: syscall.EPERM})
	q.Add(filesTask(disk, "a", "stuck", "2"))
	q.Add(filesTask(disk, "b", "1"))
	q.Add(filesTask(disk, "c", "stuck"))
	q.Add(removal.Dir(disk, "x", marker))
	<-q.Changed()
	require.False(t, q.HasFailed())
	q.RemoveWhile(always)
	require.ElementsMatch(t, []string{"a", "c", "x"}, failed)
	require.Len(t, q.Changed(), 1)
	require.True(t, q.HasFailed())
	require.False(t, q.HasReady())
	require.Equal(t, []string{"x"}, q.Dirs())
	require.ErrorIs(t, q.Finish("a"), syscall.EPERM)
	requireEntries(t, disk, "b")

	end()
	require.NoError(t, q.Finish("a"))
	requireEntries(t, disk, "a")
	_, err := disk.Create(filepath.Join("a", "2"))
	require.NoError(t, err)
	q.Retry()
	require.False(t, q.HasFailed())
	q.RemoveWhile(always)
	requireEntries(t, disk, "a", "2")
	requireEntries(t, disk, "c")
	requireEntries(t, disk, ".", "a", "b", "c")
	require.Empty(t, q.Dirs())
}

func TestFinishOfTheLastTaskMakesTheQueueIdle(t *testing.T) {
	disk := newDisk(t, "a/1")
	q := newQueue(t)
	q.Add(filesTask(disk, "a", "1"))
	idle := q.Idle()
	require.NoError(t, q.Finish("a"))
	require.True(t, chans.IsClosed(idle))
}

func TestFinishOfAFailedTaskLeavesNothingToRetry(t *testing.T) {
	disk := newDisk(t, "a/1")
	disk.FailNth(logtest.Remove, 1, syscall.EBUSY)
	q := removal.NewQueue(func(string, error) {})
	q.Add(filesTask(disk, "a", "1"))
	q.RemoveWhile(always)
	require.True(t, q.HasFailed())
	require.False(t, q.IsEmpty())
	require.NoError(t, q.Finish("a"))
	require.True(t, q.IsEmpty())
	require.False(t, q.HasFailed())
}

func TestEmptyAndNilQueuesAreIdle(t *testing.T) {
	for _, q := range []*removal.Queue{removal.NewQueue(nil), nil} {
		q.Retry()
		require.False(t, q.HasFailed())
		require.False(t, q.HasReady())
		select {
		case <-q.Changed():
			t.Fatal("no task was added")
		case <-q.Idle():
		default:
			t.Fatal("Idle blocks")
		}
	}
}
