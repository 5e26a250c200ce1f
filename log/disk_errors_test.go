package log_test

import (
	"errors"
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

// A faultyDiskModel is a logModel whose disk has injected faults that return injectedErr.
type faultyDiskModel struct {
	*logModel
	injectedErr error
	endFaults   func() // ends the injected faults
}

// runSteps runs up to n steps, stopping if the log fails permanently. It reports whether the log
// stayed writable.
func (f faultyDiskModel) runSteps(n int) bool {
	if !f.openWithRetry() {
		return false
	}
	for range n {
		err := f.runRandomAction()
		if err != nil {
			f.endFaults()
		}
		closed := f.log == nil || errors.Is(f.log.Checkpoint(), log.ErrClosed)
		switch {
		case err == nil:
			continue
		case errors.Is(err, log.ErrFailed):
			if !closed {
				f.checkRejectsWrites()
			}
			return false
		}
		require.ErrorIs(f.t, err, f.injectedErr)
		switch {
		case !closed:
			f.checkLogMatches(lastCallFailed)
		case !f.openWithRetry():
			return false
		default:
			f.checkLogMatches(lastCallCrashed)
		}
		f.clearPendingEffects()
	}
	f.endFaults()
	f.checkLogMatches(lastCallSucceeded)
	return true
}

// openWithRetry retries Open until it succeeds. It returns false if a sync failed.
func (f faultyDiskModel) openWithRetry() bool {
	for {
		_, err := f.open()
		switch {
		case err == nil:
			return true
		case errors.Is(err, log.ErrFailed):
			return false
		}
		require.ErrorIs(f.t, err, f.injectedErr)
	}
}

// checkRejectsWrites checks that a failed log rejects every write with ErrFailed, and still serves
// reads.
func (f faultyDiskModel) checkRejectsWrites() {
	l := f.log
	start, end, flushed := l.Start(), l.End(), l.Flushed()
	if f.pendingTruncateOffset < 0 {
		f.flushedEnd = l.Flushed() // the failing call may have advanced the flushed end first
	}
	b := batchOf("x")
	_, appendErr := l.Append(f.epoch+1, b)
	b.Place(end, f.epoch+1)
	_, replicateErr := l.Replicate(b)
	_, flushErr := l.Flush()
	for call, err := range map[string]error{
		"Append": appendErr, "Replicate": replicateErr, "Flush": flushErr,
		"BeginEpoch": l.BeginEpoch(f.epoch + 1), "Truncate": l.Truncate(l.Start()),
		"Reset": l.Reset(7), "Checkpoint": l.Checkpoint(),
	} {
		require.ErrorIs(f.t, err, log.ErrFailed, call)
	}
	require.Equal(f.t, []log.Offset{start, end, flushed}, []log.Offset{l.Start(), l.End(), l.Flushed()})
	seen := *f.logModel // check a copy, because readable data is not necessarily durable
	seen.checkLogMatches(lastCallFailed)
}

// closeAndRecover closes the log and checks that no file is left open. It then simulates a power
// failure, and checks that all flushed data survives and the log is usable.
func (f faultyDiskModel) closeAndRecover() {
	if f.log != nil {
		_ = f.log.Close()
		require.NoError(f.t, f.log.Close(), "a second Close succeeds")
	}
	require.Empty(f.t, f.disk.Handles())
	require.NoError(f.t, f.disk.PowerFail(nil))
	rec, err := f.open()
	require.NoError(f.t, err)
	f.checkLogMatches(lastCallCrashed)
	if rec.Lost {
		require.NoError(f.t, f.log.Reported())
	}
	f.clearPendingEffects()
	f.epoch = max(f.epoch, f.log.LastEpoch(), 0)
	for range 10 {
		require.NoError(f.t, f.runRandomAction())
	}
	f.checkLogMatches(lastCallSucceeded)
	require.NoError(f.t, f.log.Close())
	require.Empty(f.t, f.disk.Handles())
}

// diskFaultSequences lists the faults to inject at each call of a script. The faults of one entry
// affect consecutive calls.
var diskFaultSequences = [][]logtest.Fault{
	{{Err: syscall.EIO}},
	{{Err: syscall.ENOSPC}},
	{{Err: syscall.EIO, Short: true}},
	{{Err: syscall.ENOSPC, Short: true}, {Err: syscall.ENOSPC}}, // the rollback of the write fails too
}

// injectFaultsAtCall applies the faults to consecutive calls, starting with the n-th call from now.
func injectFaultsAtCall(d *logtest.Disk, faults []logtest.Fault, n int) (end func()) {
	var ends []func()
	for i, f := range faults {
		f.Nth = n + i
		ends = append(ends, d.Inject(f))
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// Each call of a script fails in turn, including Open, ReadAt and Close. The synctest bubble fails
// the test if a goroutine leaks or blocks forever.
func TestLogHandlesDiskErrorAtEveryCall(t *testing.T) {
	sample.SkipInPlainRun(t)
	forEachSeed(t, 1, func(t *testing.T, seed int64) {
		var survived, fatal atomic.Int64
		if !t.Run("faults", func(t *testing.T) {
			for i := range diskFaultSequences {
				t.Run(fmt.Sprint(i), func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) { failEachDiskCallInTurn(t, seed, i, func(*logModel) {}, &survived, &fatal) })
				})
			}
		}) {
			return
		}
		require.NotZero(t, survived.Load())
		require.NotZero(t, fatal.Load())
		t.Logf("the log survived %d faults and failed permanently after %d", survived.Load(), fatal.Load())
	})
}

// failEachDiskCallInTurn runs a script repeatedly, injecting diskFaultSequences[kind] at a later
// call each time. It counts the runs in which the log survived and those in which it failed
// permanently. configure is applied to each model before its script starts.
func failEachDiskCallInTurn(t *testing.T, seed int64, kind int, configure func(*logModel), survived, fatal *atomic.Int64) {
	faults := diskFaultSequences[kind]
	for n := 1; ; n += 100 / repetitionsToRun(100) {
		m := newLogModel(prefixingT{t, fmt.Sprintf("call %d, faults %d", n, kind)}, seed)
		configure(m)
		calls := 0
		m.disk.Before(func(logtest.Op, string) { calls++ })
		f := faultyDiskModel{m, faults[0].Err, injectFaultsAtCall(m.disk, faults, n)}
		if f.runSteps(150) {
			survived.Add(1)
		} else {
			fatal.Add(1)
		}
		m.disk.Before(nil)
		f.closeAndRecover()
		if calls < n {
			return
		}
	}
}

// Each call in turn fails once for lack of file descriptors, memory or disk space, and the log must
// survive. File syncs are excluded, because a failed sync leaves the data in an unknown state and
// is always permanent.
func TestLogSurvivesTransientResourceShortage(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, fault := range map[string]logtest.Fault{
		"descriptors": {Op: logtest.Open | logtest.Create | logtest.SyncDir, Err: syscall.EMFILE},
		"files":       {Op: logtest.Open | logtest.Create | logtest.SyncDir, Err: syscall.ENFILE},
		"memory":      {Op: ^(logtest.Sync | logtest.Close), Err: syscall.ENOMEM},
		"disk space":  {Op: logtest.Create | logtest.Rename | logtest.Remove | logtest.Mkdir | logtest.Write | logtest.Truncate, Err: syscall.ENOSPC},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				for n := 1; ; n += 100 / repetitionsToRun(100) {
					m := newLogModel(prefixingT{t, fmt.Sprint("call ", n)}, 3)
					calls := 0
					m.disk.Before(func(op logtest.Op, _ string) {
						if op&fault.Op != 0 {
							calls++
						}
					})
					f := faultyDiskModel{m, fault.Err, injectFaultsAtCall(m.disk, []logtest.Fault{fault}, n)}
					require.True(t, f.runSteps(150), "call %d failed the log permanently: %v", n, f.permanentError())
					m.disk.Before(nil)
					f.closeAndRecover()
					if calls < n {
						return
					}
				}
			})
		})
	}
}

// permanentError returns the error with which the log rejects writes, if any.
func (f faultyDiskModel) permanentError() error {
	if f.log == nil {
		return nil
	}
	return f.log.Checkpoint()
}

// The results of a script must not depend on the FS, the segment size, the index interval or the
// cache size.
func TestReadsAreIndependentOfFSAndConfig(t *testing.T) {
	sample.Heavy(t)
	disks := map[string]func(t *testing.T) log.FS{
		"OS":              func(t *testing.T) log.FS { return subdirFS{log.OS(), t.TempDir()} },
		"MemFS":           func(*testing.T) log.FS { return log.NewMemFS() },
		"Disk over MemFS": func(*testing.T) log.FS { return logtest.NewDisk(log.NewMemFS()) },
		"Disk over OS":    func(t *testing.T) log.FS { return logtest.NewDisk(subdirFS{log.OS(), t.TempDir()}) },
	}
	sizes := map[string]log.Config{
		"small segments":           {SegmentBytes: 4 << 10},
		"large segments":           {SegmentBytes: 64 << 20},
		"dense index, no cache":    {SegmentBytes: 4 << 10, IndexInterval: 1, Memory: log.NewMemory(1)},
		"one segment, no index":    {SegmentBytes: 64 << 20, IndexInterval: 1 << 30, Memory: log.NewMemory(1)},
		"one segment, all cached":  {SegmentBytes: 64 << 20, IndexInterval: 1, Memory: log.NewMemory(64 << 20)},
		"a segment for each batch": {SegmentBytes: 1, IndexInterval: 100, Memory: log.NewMemory(300)},
	}
	forEachSeed(t, 1, func(t *testing.T, seed int64) {
		var first []string
		for disk, fsys := range disks {
			for size, cfg := range sizes {
				t.Run(disk+", "+size, func(t *testing.T) {
					m := newLogModel(t, seed)
					cfg.Now = m.cfg.Now
					m.fsys, m.cfg = fsys(t), cfg
					got := m.runAndCollectDumps(repetitionsToRun(400))
					if first == nil {
						first = got
					}
					require.Equal(t, first, got)
				})
			}
		}
	})
}

// runAndCollectDumps runs a script and returns periodic dumps of the log.
func (m *logModel) runAndCollectDumps(steps int) (seen []string) {
	_, err := m.open()
	require.NoError(m.t, err)
	for i := range steps {
		require.NoError(m.t, m.runRandomAction())
		if i%50 == 0 || i == steps-1 {
			m.checkLogMatches(lastCallSucceeded)
		}
		if i%5 == 0 {
			seen = append(seen, m.dumpLog())
		}
	}
	require.NoError(m.t, m.log.Close())
	_, err = m.open()
	require.NoError(m.t, err)
	seen = append(seen, m.dumpLog())
	require.NoError(m.t, m.log.Close())
	return seen
}

// dumpLog returns the log's offsets, last epoch and batches as a string. It reads the batches
// either at their first offsets or at random offsets within them.
func (m *logModel) dumpLog() string {
	out := fmt.Sprint(m.log.Start(), m.log.End(), m.log.Flushed(), m.log.LastEpoch(), ":")
	inside := m.checkRNG.Intn(2)
	for _, e := range m.batches {
		from := e.firstOffset + log.Offset(inside*m.checkRNG.Intn(int(e.nextOffset-e.firstOffset)))
		data, err := m.log.Read(from, e.nextOffset, 1)
		require.NoError(m.t, err)
		out += string(data)
	}
	return out
}

// When the disk is full, the log rejects writes, and it accepts them again once there is space. No
// accepted data is lost, and no partial write becomes visible.
func TestLogResumesAfterDiskFillsUp(t *testing.T) {
	forEachSeed(t, repetitionsToRun(100), func(t *testing.T, seed int64) {
		t.Parallel()
		m := newLogModel(t, seed)
		_, err := m.open()
		require.NoError(t, err)
		m.disk.LimitNames(m.rng.Intn(2) == 0)
		full := 0
		for range 200 {
			if m.rng.Intn(5) == 0 {
				m.disk.Limit(m.disk.Used() + m.rng.Int63n(400))
			}
			err := m.runRandomAction()
			switch {
			case err == nil:
				continue
			case errors.Is(err, log.ErrFailed):
				// Running out of space in a truncation, a reset or a checkpoint write may fail the
				// log permanently, but flushed data must survive.
				require.ErrorIs(t, err, syscall.ENOSPC)
				m.disk.Limit(-1)
				faultyDiskModel{logModel: m}.closeAndRecover()
				return
			}
			require.ErrorIs(t, err, syscall.ENOSPC)
			full++
			m.disk.Limit(-1)
			if m.log == nil {
				_, err := m.open()
				require.NoError(t, err)
			}
			m.checkLogMatches(lastCallFailed)
			m.clearPendingEffects()
		}
		m.disk.Limit(-1)
		m.checkLogMatches(lastCallSucceeded)
		require.NotZero(t, full)
		faultyDiskModel{logModel: m}.closeAndRecover()
	})
}

// A failed flush returns its error to all waiting callers, and to later ones.
func TestFailedFlushIsReportedToAllWaiters(t *testing.T) {
	for name, end := range map[string]func(d *logtest.Disk, release func()){
		"the sync fails":   func(_ *logtest.Disk, release func()) { release() },
		"the disk is gone": func(d *logtest.Disk, _ func()) { d.Fail(syscall.EIO) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := logtest.NewDisk(log.NewMemFS())
				l := openLog(t, d, "d", log.Config{})
				appendValues(t, l, 0, "a")
				_, err := l.Flush()
				require.NoError(t, err)
				appendValues(t, l, 0, "b")
				release := d.Inject(logtest.Fault{Op: logtest.Sync, Name: "*.log", Err: syscall.EIO, Hold: true})
				var wg sync.WaitGroup
				flush := func() {
					end, err := l.Flush()
					require.ErrorIs(t, err, log.ErrFailed)
					require.ErrorIs(t, err, syscall.EIO)
					require.EqualValues(t, 1, end)
				}
				for range 3 {
					wg.Go(flush)
				}
				synctest.Wait()
				appendValues(t, l, 0, "c") // appends do not wait for the flush
				require.Equal(t, []string{"a", "b", "c"}, readValues(t, l, 0))
				for range 3 {
					wg.Go(flush)
				}
				wg.Go(func() { require.ErrorIs(t, l.Truncate(0), log.ErrFailed) })
				synctest.Wait()
				end(d, release)
				wg.Wait()
				require.ErrorIs(t, l.Close(), log.ErrFailed)
				require.Empty(t, d.Handles())
				require.EqualValues(t, 1, l.Flushed())
				require.NoError(t, d.PowerFail(nil))
				require.Equal(t, []string{"a"}, readValues(t, openLog(t, d, "d", log.Config{}), 0))
			})
		})
	}
}
