package log_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

func openManyLogs(t *testing.T, fsys log.FS, n int, files *log.FileLimit) []*log.Log {
	logs := make([]*log.Log, n)
	for i := range logs {
		logs[i] = openLog(t, fsys, fmt.Sprint("p", i), log.Config{Files: files, Memory: log.NewMemory(0), ZerosAhead: -1})
	}
	return logs
}

func TestLogsStayWithinFileLimit(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	files := log.NewFileLimit(10)
	logs := openManyLogs(t, disk, 50, files)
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
			appendValues(t, l, 0, fmt.Sprint(i, round))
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
		require.Equal(t, []string{fmt.Sprint(i, 0), fmt.Sprint(i, 1), fmt.Sprint(i, 2)}, readValues(t, l, 0))
	}
	require.NoError(t, disk.PowerFail(nil))
	synced := openManyLogs(t, disk, 50, log.NewFileLimit(10))
	for i, l := range synced {
		require.GreaterOrEqual(t, len(readValues(t, l, 0)), 2, "log %d: data is synced before its file is closed", i)
	}
}

// A frequently used log keeps its files open while other logs compete for the limit.
func TestFileLimitKeepsBusyLogOpen(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	logs := openManyLogs(t, disk, 20, log.NewFileLimit(9))
	appendValues(t, logs[0], 0, "x")
	opened := 0
	disk.Before(func(op logtest.Op, name string) {
		if op == logtest.Open && name == "p0/00000000000000000000.log" {
			opened++
		}
	})
	for _, l := range logs[1:] {
		appendValues(t, l, 0, "x")
		appendValues(t, logs[0], 0, "x")
	}
	require.Zero(t, opened)
	require.True(t, logs[0].OnlyWrites(0, 100))
	require.False(t, logs[1].OnlyWrites(0, 100), "the append must reopen a file")
	appendValues(t, logs[1], 0, "x")
	require.True(t, logs[1].OnlyWrites(0, 100))
}

// The flush checkpoint is closed without a sync. It must be rewritten before the next sync, in case
// its writeback failed in the meantime.
func TestUnsyncedCheckpointIsRewrittenAfterItsFileWasClosed(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	logs := openManyLogs(t, disk, 3, log.NewFileLimit(3))
	l := logs[0]
	appendValues(t, l, 0, "a")
	_, err := l.Flush()
	require.NoError(t, err)
	appendValues(t, logs[1], 0, "x")
	appendValues(t, logs[2], 0, "x")
	calls := ""
	disk.Before(func(op logtest.Op, name string) {
		if name == "p0/flushed" {
			calls += map[logtest.Op]string{logtest.Open: "open ", logtest.Write: "write ", logtest.Sync: "sync "}[op]
		}
	})
	require.NoError(t, l.Checkpoint())
	require.Equal(t, "open write sync ", calls)
}

// If another part of the process has used up the file descriptors, the logs close some of their
// files.
func TestLogsCloseFilesWhenOutOfDescriptors(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	files := log.NewFileLimit(1000)
	logs := openManyLogs(t, disk, 40, files)
	for _, l := range logs {
		appendValues(t, l, 0, "x")
	}
	before := files.Open()
	disk.Inject(logtest.Fault{Op: logtest.Create, Err: syscall.EMFILE})
	require.NoError(t, logs[39].Roll())
	require.Less(t, files.Open(), before-before/9)
	appendValues(t, logs[0], 0, "y")
	require.Equal(t, []string{"x", "y"}, readValues(t, logs[0], 0))
}

// Logs are appended to, flushed, rolled and scrubbed concurrently, while they evict each other's
// files.
func TestConcurrentLogsSharingFileLimitLoseNoRecords(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	files := log.NewFileLimit(5)
	logs := openManyLogs(t, disk, 12, files)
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
		got := readValues(t, l, 0)
		require.Len(t, got, 200)
		require.Equal(t, fmt.Sprint(i, 199), got[199])
		require.NoError(t, l.Close())
	}
	require.Empty(t, disk.Handles())
	require.Zero(t, files.Open())
}

// addLogCompetingForFiles gives the log a limit of one open file, shared with another log on a
// separate FS. The log's files can then be closed between any two calls, and during any call that
// opens another file.
func (m *logModel) addLogCompetingForFiles() {
	m.cfg.Files = log.NewFileLimit(1)
	rival, _, err := log.Open(log.NewMemFS(), modelDir, log.Config{Files: m.cfg.Files, Memory: log.NewMemory(0)})
	require.NoError(m.t, err)
	m.logCompetingForFiles = rival
}

// maybeForceFileEviction appends to the competing log half of the time, which evicts the files of
// the log under test.
func (m *logModel) maybeForceFileEviction() {
	if m.checkRNG.Intn(2) == 0 {
		_, err := m.logCompetingForFiles.Append(0, batchOf("x"))
		require.NoError(m.t, err)
	}
}

func TestLogAtFileLimitSurvivesCrashAtEveryCall(t *testing.T) {
	sample.Heavy(t)
	forEachSeed(t, 1, func(t *testing.T, seed int64) {
		for kindIndex, how := range crashKinds {
			t.Run(how.name, func(t *testing.T) {
				t.Parallel()
				c := &crashTester{logModel: newLogModel(t, seed), crashKindIndex: kindIndex, seed: seed + int64(kindIndex)<<32, recoveryCrashInterval: 8}
				c.shareFileLimit = true
				c.runRandomActions(repetitionsToRun(1000))
				t.Logf("%d crashes at %d changes of the disk", c.crashCount, c.diskMutationCount)
			})
		}
	})
}

func TestLogAtFileLimitHandlesErrorAtEveryCall(t *testing.T) {
	sample.SkipInPlainRun(t)
	forEachSeed(t, 1, func(t *testing.T, seed int64) {
		var survived, fatal atomic.Int64
		if !t.Run("faults", func(t *testing.T) {
			for i := 0; i < len(diskFaultSequences); i += 3 / repetitionsToRun(3) {
				t.Run(fmt.Sprint(i), func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) {
						failEachDiskCallInTurn(t, seed, i, func(m *logModel) { m.shareFileLimit = true }, &survived, &fatal)
					})
				})
			}
		}) {
			return
		}
		require.NotZero(t, survived.Load())
		require.NotZero(t, fatal.Load())
	})
}

// A sync fails while the log is closing its files for another log. The log must remember the error,
// because no later sync would report it.
func TestFailedSyncWhileClosingIdleFilesFailsLog(t *testing.T) {
	m := newLogModel(t, 1)
	m.shareFileLimit = true
	_, err := m.open()
	require.NoError(t, err)
	require.NoError(t, m.append())
	m.disk.Inject(logtest.Fault{Op: logtest.Sync, Err: syscall.EIO})
	_, err = m.logCompetingForFiles.Append(0, batchOf("x"))
	require.NoError(t, err, "the rival's disk has no fault")
	_, err = m.log.Flush()
	require.ErrorIs(t, err, log.ErrFailed)
	_, err = m.log.Append(m.epoch, batchOf("x"))
	require.ErrorIs(t, err, log.ErrFailed)
	require.Less(t, m.log.Flushed(), m.log.End())
}

// An append that overlaps the eviction of the log's files must find its file open.
func TestFileLimitDoesNotCloseFileInUse(t *testing.T) {
	for name, slow := range map[string]logtest.Op{
		"append starts during the sync": logtest.Sync,
		"append is already in progress": logtest.Write,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newLogModel(t, 1)
				m.shareFileLimit = true
				_, err := m.open()
				require.NoError(t, err)
				require.NoError(t, m.append())
				release := m.disk.Hold(slow, "*.log")
				var both sync.WaitGroup
				rival := func() {
					_, err := m.logCompetingForFiles.Append(0, batchOf("x"))
					require.NoError(t, err)
				}
				own := func() { require.NoError(t, m.append()) }
				for _, call := range map[logtest.Op][]func(){logtest.Sync: {rival, own}, logtest.Write: {own, rival}}[slow] {
					both.Go(call)
					synctest.Wait()
				}
				release()
				both.Wait()
				m.clearPendingEffects()
				require.NoError(t, m.flush())
				require.NoError(t, m.disk.PowerFail(nil))
				_, err = m.open()
				require.NoError(t, err)
				m.checkLogMatches(lastCallCrashed)
			})
		})
	}
}
