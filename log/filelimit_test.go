package log_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

func openMany(t *testing.T, fsys log.FS, n int, files *log.FileLimit) []*log.Log {
	logs := make([]*log.Log, n)
	for i := range logs {
		logs[i] = open(t, fsys, fmt.Sprint("p", i), log.Config{Files: files, Memory: log.NewMemory(0), ZerosAhead: -1})
	}
	return logs
}

func TestLogsKeepToTheirLimitOfFiles(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	files := log.NewFileLimit(10)
	logs := openMany(t, disk, 50, files)
	now := len(disk.Handles())
	most := now
	disk.Before(func(op logtest.Op, _ string) {
		switch op {
		case logtest.Open, logtest.Create:
			now++
		case logtest.Close:
			now--
		default:
		}
		most = max(most, now)
	})
	for round := range 3 {
		for i, l := range logs {
			appendTo(t, l, 0, fmt.Sprint(i, round))
			if i%3 > 0 {
				_, err := l.Flush()
				require.NoError(t, err)
			}
		}
	}
	disk.Before(nil)
	require.LessOrEqual(t, most, 10)
	require.Equal(t, files.Open(), len(disk.Handles()))
	for i, l := range logs {
		require.Equal(t, []string{fmt.Sprint(i, 0), fmt.Sprint(i, 1), fmt.Sprint(i, 2)}, values(t, l, 0))
	}
	require.NoError(t, disk.PowerFail(nil))
	synced := openMany(t, disk, 50, log.NewFileLimit(10))
	for i, l := range synced {
		require.GreaterOrEqual(t, len(values(t, l, 0)), 2, "log %d: what was written before its file was closed", i)
	}
}

// The log that is in use keeps its files, whatever the others do.
func TestALogInUseKeepsItsFiles(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	logs := openMany(t, disk, 20, log.NewFileLimit(9))
	appendTo(t, logs[0], 0, "x")
	opened := 0
	disk.Before(func(op logtest.Op, name string) {
		if op == logtest.Open && name == "p0/00000000000000000000.log" {
			opened++
		}
	})
	for _, l := range logs[1:] {
		appendTo(t, l, 0, "x")
		appendTo(t, logs[0], 0, "x")
	}
	require.Zero(t, opened)
	require.True(t, logs[0].OnlyWrites(0, 100))
	require.False(t, logs[1].OnlyWrites(0, 100), "it opens a file first")
	appendTo(t, logs[1], 0, "x")
	require.True(t, logs[1].OnlyWrites(0, 100))
}

// The record of the flushed end is not synced before its file is closed. So it is written again
// before the next sync, in case the disk has lost it.
func TestAnUnsyncedFlushedEndIsWrittenAgain(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	logs := openMany(t, disk, 3, log.NewFileLimit(3))
	l := logs[0]
	appendTo(t, l, 0, "a")
	_, err := l.Flush()
	require.NoError(t, err)
	appendTo(t, logs[1], 0, "x")
	appendTo(t, logs[2], 0, "x")
	calls := ""
	disk.Before(func(op logtest.Op, name string) {
		if name == "p0/flushed" {
			calls += map[logtest.Op]string{logtest.Open: "open ", logtest.Write: "write ", logtest.Sync: "sync "}[op]
		}
	})
	require.NoError(t, l.Checkpoint())
	require.Equal(t, "open write sync ", calls)
}

// Another part of the process has taken all descriptors. The logs give some of theirs.
func TestLogsCloseFilesIfTheProcessHasNoDescriptorLeft(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	files := log.NewFileLimit(1000)
	logs := openMany(t, disk, 40, files)
	for _, l := range logs {
		appendTo(t, l, 0, "x")
	}
	before := files.Open()
	disk.Inject(logtest.Fault{Op: logtest.Create, Err: syscall.EMFILE})
	require.NoError(t, logs[39].Roll())
	require.Less(t, files.Open(), before-before/9)
	appendTo(t, logs[0], 0, "y")
	require.Equal(t, []string{"x", "y"}, values(t, logs[0], 0))
}

// Logs are written, flushed, read and closed at one time, and take files from one another.
func TestLogsShareFilesWhileAllAreInUse(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	files := log.NewFileLimit(5)
	logs := openMany(t, disk, 12, files)
	var all sync.WaitGroup
	for i, l := range logs {
		all.Go(func() {
			for n := range 200 {
				if _, err := l.Append(0, batchOf(fmt.Sprint(i, n))); err != nil {
					t.Error(err)
					return
				}
				if n%50 == 0 {
					if err := l.Roll(); err != nil {
						t.Error(err)
					}
				}
			}
		})
		all.Go(func() {
			for l.Flushed() < 200 {
				if _, err := l.Flush(); err != nil {
					t.Error(err)
					return
				}
				if _, err := l.Scrub(0, make([]byte, 100)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	for i, l := range logs {
		got := values(t, l, 0)
		require.Len(t, got, 200)
		require.Equal(t, fmt.Sprint(i, 199), got[199])
		require.NoError(t, l.Close())
	}
	require.Empty(t, disk.Handles())
	require.Zero(t, files.Open())
}

// crowd gives the log a limit of one open file, and a rival on a disk of its own that shares
// it. So the log's files are closed between any two calls, and within those that open another.
func (w *world) crowd() {
	w.cfg.Files = log.NewFileLimit(1)
	rival, _, err := log.Open(log.NewMemFS(), crashDir, log.Config{Files: w.cfg.Files, Memory: log.NewMemory(0)})
	require.NoError(w.t, err)
	w.rival = rival
}

// push has the rival use its files, half of the time.
func (w *world) push() {
	if w.eye.Intn(2) == 0 {
		_, err := w.rival.Append(0, batchOf("x"))
		require.NoError(w.t, err)
	}
}

func TestALogWithoutOpenFilesSurvivesACrashAtEveryCall(t *testing.T) {
	eachSeed(t, 1, func(t *testing.T, seed int64) {
		for way, how := range crashes {
			t.Run(how.name, func(t *testing.T) {
				t.Parallel()
				c := &crashing{world: newWorld(t, seed), way: way, seed: seed + int64(way)<<32, again: 8}
				c.crowded = true
				c.until(share(1000))
				t.Logf("%d crashes at %d changes of the disk", c.crashes, c.changes)
			})
		}
	})
}

func TestALogWithoutOpenFilesSurvivesAnErrorAtEveryCall(t *testing.T) {
	eachSeed(t, 1, func(t *testing.T, seed int64) {
		var lasted, over atomic.Int64
		if !t.Run("faults", func(t *testing.T) {
			for i := 0; i < len(diskErrors); i += 3 / share(3) {
				t.Run(fmt.Sprint(i), func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) {
						failEach(t, seed, i, func(w *world) { w.crowded = true }, &lasted, &over)
					})
				})
			}
		}) {
			return
		}
		require.NotZero(t, lasted.Load())
		require.NotZero(t, over.Load())
	})
}

// A sync fails while a log closes its files for another one. No later sync would tell of that,
// so the log must.
func TestAFailedSyncOfAClosedFileIsRemembered(t *testing.T) {
	w := newWorld(t, 1)
	w.crowded = true
	_, err := w.open()
	require.NoError(t, err)
	require.NoError(t, w.append())
	w.disk.Inject(logtest.Fault{Op: logtest.Sync, Err: syscall.EIO})
	_, err = w.rival.Append(0, batchOf("x"))
	require.NoError(t, err, "the rival's disk is well")
	_, err = w.log.Flush()
	require.ErrorIs(t, err, log.ErrFailed)
	_, err = w.log.Append(w.epoch, batchOf("x"))
	require.ErrorIs(t, err, log.ErrFailed)
	require.Less(t, w.log.Flushed(), w.log.End())
}

// An append that comes while a log closes its files for another one finds its file open.
func TestAFileInUseIsNotClosed(t *testing.T) {
	for name, slow := range map[string]logtest.Op{
		"an append comes during the sync": logtest.Sync,
		"an append is under way":          logtest.Write,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				w.crowded = true
				_, err := w.open()
				require.NoError(t, err)
				require.NoError(t, w.append())
				release := w.disk.Hold(slow, "*.log")
				var both sync.WaitGroup
				rival := func() {
					_, err := w.rival.Append(0, batchOf("x"))
					require.NoError(t, err)
				}
				own := func() { require.NoError(t, w.append()) }
				for _, call := range map[logtest.Op][]func(){logtest.Sync: {rival, own}, logtest.Write: {own, rival}}[slow] {
					both.Go(call)
					synctest.Wait()
				}
				release()
				both.Wait()
				w.forget()
				require.NoError(t, w.flush())
				require.NoError(t, w.disk.PowerFail(nil))
				_, err = w.open()
				require.NoError(t, err)
				w.check(crashed)
			})
		})
	}
}
