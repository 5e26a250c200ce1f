package log_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// If a log is never flushed, Checkpoint syncs the full segments that the operating system should
// already have written back, so that recovery after a process crash scans little.
func TestCheckpointSyncsOldSegmentsOfUnflushedLog(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	now := time.Unix(1000, 0)
	cfg := log.Config{SegmentBytes: 1000, Now: func() time.Time { return now }}
	l := openLog(t, disk, "d", cfg)
	grow := func() (newest log.Offset) { // appends several segments
		for range 100 {
			appendValues(t, l, 0, "x")
			if !l.OnlyWrites(0, len(batchOf("x"))) {
				newest = l.End() // the next record starts a new segment
			}
		}
		appendValues(t, l, 0, "x")
		return newest
	}
	first := grow()
	require.NoError(t, l.Checkpoint())
	require.Zero(t, l.Flushed(), "no segment is old enough to sync")
	second := grow()
	now = now.Add(10 * time.Second)
	require.NoError(t, l.Checkpoint())
	require.Zero(t, l.Flushed())
	now = now.Add(20 * time.Second)
	require.NoError(t, l.Checkpoint())
	require.Equal(t, first, l.Flushed())
	now = now.Add(30 * time.Second)
	require.NoError(t, l.Checkpoint())
	require.Equal(t, second, l.Flushed())
	end := l.End()

	disk.Fail(logtest.ErrCrashed)
	disk.Revive()
	l, rec, err := log.Open(disk, "d", cfg)
	require.NoError(t, err)
	require.Equal(t, end, l.End())
	require.Less(t, rec.Scanned, int64(1100), "only the active segment is scanned")
	require.Len(t, readValues(t, l, 0), int(end))
	require.NoError(t, l.Close())
}

func TestCheckpointSurvivesCrashAtEveryCall(t *testing.T) {
	forEachSeed(t, 1, func(t *testing.T, seed int64) {
		for kindIndex, how := range crashKinds {
			t.Run(how.name, func(t *testing.T) {
				t.Parallel()
				c := &crashTester{logModel: newLogModel(t, seed), crashKindIndex: kindIndex, seed: seed + int64(kindIndex)<<32, recoveryCrashInterval: 8}
				c.cfg.Now = tickingClock(30 * time.Second)
				c.checkpointInsteadOfFlush = true
				c.runRandomActions(max(repetitionsToRun(300), 60))
			})
		}
	})
}

// If a sync takes 5 s, most flushes must take 5 s rather than 10 s, because only an occasional
// flush also syncs the flush checkpoint.
func TestFlushRarelySyncsCheckpointOnSlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, disk, "d", log.Config{ZerosAhead: -1})
		appendValues(t, l, 0, "first")
		_, err := l.Flush()
		require.NoError(t, err)
		disk.Delay(5 * time.Second)
		began := time.Now()
		for range 20 {
			appendValues(t, l, 0, "another")
			_, err := l.Flush()
			require.NoError(t, err)
		}
		require.LessOrEqual(t, time.Since(began), 20*5*time.Second+7*5*time.Second)
		disk.Delay(0)
		require.NoError(t, l.Close())
	})
}

// If the newest slot of the flush checkpoint is corrupt, recovery uses the older slot. That slot
// may predate a compaction that rewrote the segment containing its recovery point.
func TestRecoveryFromCheckpointOlderThanCompactionLosesNoData(t *testing.T) {
	for batches := 4; batches < 40; batches++ {
		t.Run(fmt.Sprintf("%d batches", batches), func(t *testing.T) {
			d := logtest.NewDisk(log.NewMemFS())
			cfg := log.Config{SegmentBytes: 400, Now: tickingClock(100 * time.Millisecond)}
			l := openLog(t, d, "d", cfg)
			for i := range batches {
				_, err := l.Append(0, keyedBatch(fmt.Sprint("key ", i%3), []byte(fmt.Sprint("value ", i))))
				require.NoError(t, err)
				_, err = l.Flush()
				require.NoError(t, err)
			}
			_, err := l.Compact(context.Background(), time.UnixMilli(5000), log.CompactConfig{UpTo: l.End(), MinDirty: 0.01})
			require.NoError(t, err)
			end, want := l.End(), readValues(t, l, 0)
			require.NoError(t, l.Close())

			f, err := d.Open("d/flushed")
			require.NoError(t, err)
			newest := int64(0)
			var sequences [2]uint64
			for i := range sequences {
				b := make([]byte, 8)
				_, err := f.ReadAt(b, int64(i)*512+8)
				require.NoError(t, err)
				sequences[i] = binary.BigEndian.Uint64(b)
			}
			if sequences[1] > sequences[0] {
				newest = 512
			}
			require.NoError(t, f.Close())
			require.NoError(t, d.FlipBit("d/flushed", newest+40, 3))

			l, r, err := log.Open(d, "d", cfg)
			require.NoError(t, err)
			require.False(t, r.Lost)
			require.Equal(t, end, l.End())
			require.Equal(t, want, readValues(t, l, 0))
			require.NoError(t, l.Close())
		})
	}
}

// If the synced slot is corrupt, Open must sync the remaining slot before the log is used.
// Otherwise a later power failure would leave no valid slot.
func TestOpenSyncsRemainingCheckpointIfOtherCopyIsCorrupt(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	cfg := log.Config{Now: func() time.Time { return time.Unix(0, 0) }} // frozen, so the checkpoint is synced only once
	l := openLog(t, d, "d", cfg)
	for i := range 3 {
		_, err := l.Append(0, keyedBatch("key", []byte(fmt.Sprint(i))))
		require.NoError(t, err)
		_, err = l.Flush()
		require.NoError(t, err)
	}
	d.Fail(logtest.ErrCrashed)
	d.Revive()
	require.NoError(t, d.FlipBit("d/flushed", 512+40, 3)) // corrupt the synced slot, which is slot 1
	l, _, err := log.Open(d, "d", cfg)                    // deliberately never closed
	require.NoError(t, err)
	end := l.End()
	require.NoError(t, d.PowerFailKeeping(0, rand.New(rand.NewSource(1))))
	d.Revive()
	l, r, err := log.Open(d, "d", cfg)
	require.NoError(t, err)
	require.False(t, r.Lost)
	require.Equal(t, end, l.End())
}

// If the newer slot is corrupt, the older one may date from before a Reset. Open must not copy its
// stale recovery point into a new slot, which the next Open would trust.
func TestStaleRecoveryPointIsNotCopiedIntoNewCheckpoint(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	fill := func(l *log.Log, batches, valueBytes int) {
		for range batches {
			_, err := l.Append(0, keyedBatch("key", make([]byte, valueBytes)))
			require.NoError(t, err)
		}
		require.NoError(t, l.Close())
	}
	fill(openLog(t, d, "d", log.Config{}), 3, 10)
	f, err := d.Open("d/flushed")
	require.NoError(t, err)
	stale := make([]byte, 1024)
	_, err = f.ReadAt(stale, 0)
	require.NoError(t, err)
	l := openLog(t, d, "d", log.Config{})
	require.NoError(t, l.Reset(0))
	fill(l, 5, 1000)

	older := 0
	if bytes.Compare(stale[8:16], stale[512+8:512+16]) > 0 { // the sequences of the two slots
		older = 512
	}
	stale[older+40] ^= 1
	_, err = f.WriteAt(stale, 0)
	require.NoError(t, errors.Join(err, f.Close()))

	for range 3 {
		l, _, err := log.Open(d, "d", log.Config{}) // never closed, as after a process crash
		require.NoError(t, err)
		require.EqualValues(t, 5, l.End())
		d.Fail(logtest.ErrCrashed)
		d.Revive()
	}
}

// A write that fails may tear the unsynced slot. A sync must then not make that slot count as the
// fallback for the next write.
func TestCheckpointKeepsOneValidSlotAfterTwoFailedWrites(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	now := time.Unix(1e9, 0)
	l := openLog(t, d, "d", log.Config{Now: func() time.Time { return now }})
	flush := func(tear bool) {
		if tear {
			d.Inject(logtest.Fault{Op: logtest.Write, Name: "flushed", Err: syscall.ENOSPC, Short: true})
		}
		_, err := l.Flush()
		require.NoError(t, err)
	}
	appendValues(t, l, 1, "a")
	flush(false)
	appendValues(t, l, 1, "b")
	flush(true)
	require.NoError(t, l.Truncate(1)) // the slot that was written last is correct again
	require.NoError(t, l.Checkpoint())
	appendValues(t, l, 1, "c")
	flush(true)

	d.Fail(logtest.ErrCrashed)
	d.Revive()
	require.Equal(t, []string{"a", "c"}, readValues(t, openLog(t, d, "d", log.Config{}), 0))
}
