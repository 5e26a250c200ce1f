package storage

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
)

func TestBusyPartitionsShareFsyncsAndWriteEachSegmentOnceWithinASecond(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{}, func(t *testing.T, h *host) {
		const waves = 20
		began := time.Now()
		h.sendWaves(waves, 1000)
		require.Zero(t, h.segmentWrites.Load())
		require.LessOrEqual(t, h.journalSyncs.Load(), int64(2*waves), "a sender waits for the running round, and for its own")
		time.Sleep(time.Second - time.Since(began))
		require.EqualValues(t, partitions, h.segmentWrites.Load())
	})
}

func TestBufferedRecordsSurviveKillAndPowerFailure(t *testing.T) {
	for _, losesPower := range []bool{false, true} {
		withBusyHost(t, samsa.TopicConfig{}, func(t *testing.T, h *host) {
			h.sendWaves(10, 1000)
			h.kill()
			if losesPower {
				require.NoError(t, h.disk.PowerFail(nil))
			}
			h.open()
			h.requireAckedReadable()
		})
	}
}

func TestUnsyncedTopicWritesBeforeItAcknowledges(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{Durability: samsa.Unsynced}, func(t *testing.T, h *host) {
		h.sendWaves(2, 100)
		require.GreaterOrEqual(t, h.segmentWrites.Load(), int64(2*partitions))
	})
}

// The periodic flushes of such a topic would let it join the journal.
func TestReplicatedTopicLosesNothingWhenAllBrokersAreKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		h := &host{t: t, client: c.Client(), acked: make(map[position]string)}
		require.NoError(t, h.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: partitions, Durability: samsa.Replicated}))
		h.startProducer()
		for range 10 {
			h.sendWaves(1, 100)
			time.Sleep(time.Second)
		}
		h.sendWaves(1, 100)
		for _, id := range c.Brokers() {
			c.Disk(id).Fail(errors.New("killed"))
		}
		for _, id := range c.Brokers() {
			require.NoError(t, c.Kill(id))
		}
		for _, id := range c.Brokers() {
			require.NoError(t, c.Restart(t.Context(), id))
		}
		require.NoError(t, c.WaitISR(t.Context(), topic, 3))
		h.requireAckedReadable()
	})
}

// The tests below depend on this, because they must let late writes fail.
func TestBusyHostKeepsBufferingDespiteFault(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{}, func(_ *testing.T, h *host) {
		defer h.disk.Hold(logtest.Write, segmentFiles)()
		h.requireBuffering()
	})
}

// sendUntilRefused sends until a partition reports a full disk.
func (h *host) sendUntilRefused() {
	h.t.Helper()
	for range 200 {
		if err := errors.Join(h.sendWave(h.t.Context(), 1000)...); err != nil {
			require.ErrorIs(h.t, err, partition.DiskFull)
			return
		}
	}
	h.t.Fatal("a full disk accepts records without limit")
}

// fillBuffers sends while the early writes of the buffers are held up, until the buffers are nearly full. The writes
// continue after the event.
func (h *host) fillBuffers(event func()) {
	h.t.Helper()
	defer h.disk.Hold(logtest.Write, segmentFiles)()
	h.sendWaves(55, 1000)
	event()
}

func TestLateWritesBorrowFromReserveWhenAnotherProgramFillsDisk(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{}, func(t *testing.T, h *host) {
		h.fillBuffers(h.fillDisk)
		h.sendUntilRefused()
		h.requireAckedReadable()
		require.NoError(t, h.broker.Close(), "every segment is complete")
		h.fillDisk()
		h.open()
		h.requireAckedReadable()
	})
}

func TestBufferedRecordsAreRecoveredOnDiskThatIsStillFull(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{}, func(t *testing.T, h *host) {
		h.fillBuffers(func() { h.disk.Fail(errors.New("killed")) })
		h.kill()
		h.fillDisk()
		h.open()
		h.requireAckedReadable()
	})
}

func TestBuffersNeverExceedWhatReserveHolds(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{}, func(t *testing.T, h *host) {
		h.fillBuffers(h.fillDisk)
		time.Sleep(time.Second) // the late writes use up the space for buffers
		h.disk.Limit(hostDiskBytes)
		h.segmentWrites.Store(0)
		h.sendWaves(10, 1000)
		require.Positive(t, h.segmentWrites.Load())
	})
}

// stealReleasedSpace lets the other program take all space just before each write to a segment.
func (h *host) stealReleasedSpace() {
	h.beforeWrite.Store(new(func(string) { h.fillDisk() }))
}

func TestFailedLateWritesLoseNothing(t *testing.T) {
	for name, stop := range map[string]func(*host){
		"kill":  (*host).kill,
		"close": func(h *host) { require.True(h.t, log.NoRoom(h.broker.Close())) },
	} {
		t.Run(name, func(t *testing.T) {
			withBusyHost(t, samsa.TopicConfig{}, func(t *testing.T, h *host) {
				h.fillBuffers(func() {
					h.stealReleasedSpace()
					h.fillDisk()
				})
				time.Sleep(3 * time.Minute) // several checkpoints of the journal are due
				require.NoError(t, h.broker.Err())
				h.sendUntilRefused()
				h.requireAckedReadable()
				stop(h)
				h.beforeWrite.Store(nil)
				h.fillDisk()
				h.open()
				h.requireAckedReadable()
			})
		})
	}
}

func TestSendsResumeOnceFailedLateWritesFit(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{}, func(t *testing.T, h *host) {
		h.sendWaves(5, 1000)
		h.stealReleasedSpace()
		h.fillDisk()
		h.sendWave(t.Context(), 30<<10) // fits the buffers, but neither the journal nor the segments
		require.NoError(t, h.broker.Err())
		h.beforeWrite.Store(nil)
		h.disk.Limit(hostDiskBytes)
		time.Sleep(time.Minute)
		for _, p := range unexported.KnownPartitions(h.client, topic) {
			info, err := p.Info(t.Context())
			require.NoError(t, err)
			require.Equal(t, info.End, info.HighWatermark, "the flush is repeated")
		}
		h.sendWaves(5, 1000)
		h.requireAckedReadable()
	})
}

func TestRetentionFreesSpaceAlthoughLateWritesFail(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{SegmentBytes: 1 << 20}, func(t *testing.T, h *host) {
		h.sendWaves(11, 100<<10) // each partition has a full segment
		time.Sleep(time.Second)
		h.sendWaves(10, 1000)
		h.stealReleasedSpace()
		time.Sleep(time.Second)
		before := h.disk.Used()
		require.NoError(t, h.client.AlterTopic(t.Context(), samsa.TopicConfig{Name: topic, RetentionBytes: 1}))
		time.Sleep(time.Minute)
		require.Less(t, h.disk.Used(), before-partitions<<19)
		h.requireAckedReadable()
		h.kill()
		h.open()
		h.requireAckedReadable()
	})
}

func TestHungDiskHoldsUpNoSendBeyondItsContext(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{}, func(t *testing.T, h *host) {
		time.AfterFunc(4*time.Second, h.disk.Hold(^logtest.Op(0), ""))
		for _, size := range []int{100, 30 << 10, 30 << 10, 30 << 10, 100 << 10} { // the buffers fill up
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			err := h.send(ctx, 0, size) // a lone sender appends on its own goroutine
			require.ErrorIs(t, err, context.DeadlineExceeded)
			cancel()
			ctx, cancel = context.WithTimeout(t.Context(), 300*time.Millisecond)
			for _, err := range h.sendWave(ctx, size) {
				require.ErrorIs(t, err, context.DeadlineExceeded)
			}
			cancel()
			require.Equal(t, 600*time.Millisecond, time.Since(began))
		}
		time.Sleep(time.Minute)
		h.sendWaves(2, 100)
		h.requireAckedReadable()
	})
}

func TestHungSegmentDelaysNeitherRoundsNorOtherLateWrites(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{}, func(t *testing.T, h *host) {
		release := make(chan struct{})
		defer close(release)
		h.beforeWrite.Store(new(func(name string) {
			if strings.Contains(name, topic+"-0") {
				<-release
			}
		}))
		for range 4 { // the buffer of the first partition fills up
			ctx, cancel := context.WithTimeout(t.Context(), 10*fsync)
			require.NoError(t, errors.Join(h.sendWave(ctx, 20<<10)[1:]...))
			cancel()
			h.segmentWrites.Store(0)
			synctest.Sleep(time.Second)
			require.GreaterOrEqual(t, h.segmentWrites.Load(), int64(partitions-1))
		}
	})
}

func TestBusyPartitionWaitsForNoSyncOfASegment(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{}, func(t *testing.T, h *host) {
		var syncs atomic.Int32
		h.disk.Before(func(op logtest.Op, name string) {
			if op == logtest.Sync && strings.Contains(name, topic) && strings.HasSuffix(name, ".log") {
				syncs.Add(1)
				time.Sleep(time.Second)
			}
		})
		began := time.Now()
		h.sendWaves(50, 20<<10)
		require.Less(t, time.Since(began), time.Second)
		require.Greater(t, syncs.Load(), int32(1), "the others pass a sync that hangs")
		h.requireAckedReadable()
	})
}
