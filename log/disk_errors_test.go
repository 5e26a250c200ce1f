package log_test

import (
	"errors"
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

// A faulty is a world whose disk fails now and then, with err.
type faulty struct {
	*world
	err error
	end func() // of its faults
}

// steps runs a script as long as the log takes writes, and tells whether it did to
// the end.
func (f faulty) steps(n int) bool {
	if !f.opened() {
		return false
	}
	for range n {
		err := f.step()
		if err != nil {
			f.end()
		}
		closed := f.log == nil || errors.Is(f.log.Checkpoint(), log.ErrClosed)
		switch {
		case err == nil:
			continue
		case errors.Is(err, log.ErrFailed):
			if !closed {
				f.refusesAll()
			}
			return false
		}
		require.ErrorIs(f.t, err, f.err)
		switch {
		case !closed:
			f.check(failed)
		case !f.opened():
			return false
		default:
			f.check(crashed)
		}
		f.forget()
	}
	f.end()
	f.check(done)
	return true
}

// opened opens the log until that succeeds, or a sync within it has failed.
func (f faulty) opened() bool {
	for {
		_, err := f.open()
		switch {
		case err == nil:
			return true
		case errors.Is(err, log.ErrFailed):
			return false
		}
		require.ErrorIs(f.t, err, f.err)
	}
}

// refusesAll: a log that has failed says so to each who writes, and still serves what it has.
func (f faulty) refusesAll() {
	l := f.log
	start, end, flushed := l.Start(), l.End(), l.Flushed()
	if f.cutTo < 0 {
		f.synced = l.Flushed() // it may fail behind the sync that moved it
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
	seen := *f.world // what readers see says nothing of the disk
	seen.check(failed)
}

// leftover closes the log: nothing of it is left open. Then the power fails, and
// what was called flushed is there.
func (f faulty) leftover() {
	if f.log != nil {
		_ = f.log.Close()
		require.NoError(f.t, f.log.Close(), "the second time")
	}
	require.Empty(f.t, f.disk.Handles())
	require.NoError(f.t, f.disk.PowerFail(nil))
	rec, err := f.open()
	require.NoError(f.t, err)
	f.check(crashed)
	if rec.Lost {
		require.NoError(f.t, f.log.Reported())
	}
	f.forget()
	f.epoch = max(f.epoch, f.log.LastEpoch(), 0)
	for range 10 {
		require.NoError(f.t, f.step())
	}
	f.check(done)
	require.NoError(f.t, f.log.Close())
	require.Empty(f.t, f.disk.Handles())
}

// diskErrors are the faults that strike each call: of calls one behind another.
var diskErrors = [][]logtest.Fault{
	{{Err: syscall.EIO}},
	{{Err: syscall.ENOSPC}},
	{{Err: syscall.EIO, Short: true}},
	{{Err: syscall.ENOSPC, Short: true}, {Err: syscall.ENOSPC}}, // so that no write is undone
}

// inject makes the calls from the n-th on fail.
func inject(d *logtest.Disk, faults []logtest.Fault, n int) (end func()) {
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

// Every call of a script fails once, of every kind: Open, ReadAt and Close too. A
// goroutine that is left over, or waits for ever, ends the bubble.
func TestEveryCallOfADiskMayFail(t *testing.T) {
	eachSeed(t, 1, func(t *testing.T, seed int64) {
		var lasted, over atomic.Int64
		if !t.Run("faults", func(t *testing.T) {
			for i := range diskErrors {
				t.Run(fmt.Sprint(i), func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) { failEach(t, seed, i, func(*world) {}, &lasted, &over) })
				})
			}
		}) {
			return
		}
		require.NotZero(t, lasted.Load())
		require.NotZero(t, over.Load())
		t.Logf("the log went on after %d faults, and not after %d", lasted.Load(), over.Load())
	})
}

// failEach makes each call of a script fail, and counts what the log made of that. change is
// given each world before its script begins.
func failEach(t *testing.T, seed int64, kind int, change func(*world), lasted, over *atomic.Int64) {
	faults := diskErrors[kind]
	for n := 1; ; n += 100 / share(100) {
		w := newWorld(place{t, fmt.Sprintf("call %d, faults %d", n, kind)}, seed)
		change(w)
		calls := 0
		w.disk.Before(func(logtest.Op, string) { calls++ })
		f := faulty{w, faults[0].Err, inject(w.disk, faults, n)}
		if f.steps(150) {
			lasted.Add(1)
		} else {
			over.Add(1)
		}
		w.disk.Before(nil)
		f.leftover()
		if calls < n {
			return
		}
	}
}

// For one moment the process lacks descriptors or memory, at one call after another. Only a
// sync of a file may end the log, because nobody knows what it has written.
func TestAShortageEndsNoLog(t *testing.T) {
	for name, fault := range map[string]logtest.Fault{
		"descriptors": {Op: logtest.Open | logtest.Create | logtest.SyncDir, Err: syscall.EMFILE},
		"files":       {Op: logtest.Open | logtest.Create | logtest.SyncDir, Err: syscall.ENFILE},
		"memory":      {Op: ^(logtest.Sync | logtest.Close), Err: syscall.ENOMEM},
		"room":        {Op: logtest.Create | logtest.Rename | logtest.Remove | logtest.Mkdir | logtest.Write | logtest.Truncate, Err: syscall.ENOSPC},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				for n := 1; ; n += 100 / share(100) {
					w := newWorld(place{t, fmt.Sprint("call ", n)}, 3)
					calls := 0
					w.disk.Before(func(op logtest.Op, _ string) {
						if op&fault.Op != 0 {
							calls++
						}
					})
					f := faulty{w, fault.Err, inject(w.disk, []logtest.Fault{fault}, n)}
					require.True(t, f.steps(150), "call %d ended the log: %v", n, f.ended())
					w.disk.Before(nil)
					f.leftover()
					if calls < n {
						return
					}
				}
			})
		})
	}
}

// ended returns why the log takes no more writes.
func (f faulty) ended() error {
	if f.log == nil {
		return nil
	}
	return f.log.Checkpoint()
}

// One script gives one log, whatever disk it is on, and however it is cut into
// segments, indexed and kept in memory.
func TestAScriptGivesTheSameReadsOnEveryDiskAndWithEverySize(t *testing.T) {
	disks := map[string]func(t *testing.T) log.FS{
		"OS":              func(t *testing.T) log.FS { return in{log.OS(), t.TempDir()} },
		"MemFS":           func(*testing.T) log.FS { return log.NewMemFS() },
		"Disk over MemFS": func(*testing.T) log.FS { return logtest.NewDisk(log.NewMemFS()) },
		"Disk over OS":    func(t *testing.T) log.FS { return logtest.NewDisk(in{log.OS(), t.TempDir()}) },
	}
	sizes := map[string]log.Config{
		"small segments":           {SegmentBytes: 4 << 10},
		"large segments":           {SegmentBytes: 64 << 20},
		"a dense index, no tail":   {SegmentBytes: 4 << 10, IndexInterval: 1, Memory: log.NewMemory(1)},
		"one segment, no index":    {SegmentBytes: 64 << 20, IndexInterval: 1 << 30, Memory: log.NewMemory(1)},
		"one segment, all in tail": {SegmentBytes: 64 << 20, IndexInterval: 1, Memory: log.NewMemory(64 << 20)},
		"a segment for each batch": {SegmentBytes: 1, IndexInterval: 100, Memory: log.NewMemory(300)},
	}
	eachSeed(t, 1, func(t *testing.T, seed int64) {
		var first []string
		for disk, fsys := range disks {
			for size, cfg := range sizes {
				t.Run(disk+", "+size, func(t *testing.T) {
					w := newWorld(t, seed)
					cfg.Now = w.cfg.Now
					w.fsys, w.cfg = fsys(t), cfg
					got := w.trace(share(400))
					if first == nil {
						first = got
					}
					require.Equal(t, first, got)
				})
			}
		}
	})
}

// trace runs a script and returns what reads of all offsets have given on the way.
func (w *world) trace(steps int) (seen []string) {
	_, err := w.open()
	require.NoError(w.t, err)
	for i := range steps {
		require.NoError(w.t, w.step())
		if i%50 == 0 || i == steps-1 {
			w.check(done)
		}
		if i%5 == 0 {
			seen = append(seen, w.bytes())
		}
	}
	require.NoError(w.t, w.log.Close())
	_, err = w.open()
	require.NoError(w.t, err)
	seen = append(seen, w.bytes())
	require.NoError(w.t, w.log.Close())
	return seen
}

// bytes reads each batch, one behind another or each by some offset that it holds.
func (w *world) bytes() string {
	out := fmt.Sprint(w.log.Start(), w.log.End(), w.log.Flushed(), w.log.LastEpoch(), ":")
	inside := w.eye.Intn(2)
	for _, e := range w.entries {
		from := e.first + log.Offset(inside*w.eye.Intn(int(e.next-e.first)))
		data, err := w.log.Read(from, e.next, 1)
		require.NoError(w.t, err)
		out += string(data)
	}
	return out
}

// A disk that fills up refuses what does not fit, and takes it when there is room.
// Nothing that was taken is lost, and nothing half written is seen.
func TestALogOnADiskThatFillsUpGoesOnWhenThereIsRoom(t *testing.T) {
	eachSeed(t, share(100), func(t *testing.T, seed int64) {
		t.Parallel()
		w := newWorld(t, seed)
		_, err := w.open()
		require.NoError(t, err)
		w.disk.LimitNames(w.rng.Intn(2) == 0)
		full := 0
		for range 200 {
			if w.rng.Intn(5) == 0 {
				w.disk.Limit(w.disk.Used() + w.rng.Int63n(400))
			}
			err := w.step()
			switch {
			case err == nil:
				continue
			case errors.Is(err, log.ErrFailed):
				// A cut, a reset or a slot that finds no room may end the log; what was
				// flushed stands.
				require.ErrorIs(t, err, syscall.ENOSPC)
				w.disk.Limit(-1)
				faulty{world: w}.leftover()
				return
			}
			require.ErrorIs(t, err, syscall.ENOSPC)
			full++
			w.disk.Limit(-1)
			if w.log == nil {
				_, err := w.open()
				require.NoError(t, err)
			}
			w.check(failed)
			w.forget()
		}
		w.disk.Limit(-1)
		w.check(done)
		require.NotZero(t, full)
		faulty{world: w}.leftover()
	})
}

// All who wait for a flush that fails are told, and so is who comes later.
func TestAFlushThatHangsAndFailsIsToldToAllWhoWait(t *testing.T) {
	for name, end := range map[string]func(d *logtest.Disk, release func()){
		"it fails":         func(_ *logtest.Disk, release func()) { release() },
		"the disk is gone": func(d *logtest.Disk, _ func()) { d.Fail(syscall.EIO) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := logtest.NewDisk(log.NewMemFS())
				l := open(t, d, "d", log.Config{})
				appendTo(t, l, 0, "a")
				_, err := l.Flush()
				require.NoError(t, err)
				appendTo(t, l, 0, "b")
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
				appendTo(t, l, 0, "c") // nobody who writes waits for the flush
				require.Equal(t, []string{"a", "b", "c"}, values(t, l, 0))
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
				require.Equal(t, []string{"a"}, values(t, open(t, d, "d", log.Config{}), 0))
			})
		})
	}
}
