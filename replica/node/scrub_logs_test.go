package node

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/scrub"
)

const (
	scrubPositionPath = "data/" + scrub.FileName
	scrubReadTime     = scrubReadBytes * time.Second / scrubBytesPerSecond
)

// A scrubFixture is a stopped broker with one batch in each segment, so that each takes one read to scrub.
type scrubFixture struct {
	*testCluster
	disk     *logtest.Disk
	ids      []partition.ID // in the order of a pass
	segments []string       // likewise
}

func newScrubFixture(t *testing.T, partitions, batches int) *scrubFixture {
	f := &scrubFixture{testCluster: newCluster(t, 1, func(cfg *Config) { cfg.InMemory = false })}
	f.disk = f.brokers[1].disk
	for i := range partitions {
		f.ids = append(f.ids, f.createTopic(partition.TopicConfig{Name: fmt.Sprint("rides", i), SegmentBytes: 4 << 10}))
	}
	slices.SortFunc(f.ids, partition.ID.Compare)
	for _, id := range f.ids {
		for offset := range batches {
			require.Equal(t, partition.OK, f.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(1, 3<<10)).Code)
			f.segments = append(f.segments, fmt.Sprintf("%s/%020d.log", f.node(1).replica(id).Path, offset))
		}
	}
	require.NoError(t, f.stopBroker(1))
	return f
}

// startAndScrub starts the broker, and returns the segments that it scrubs in the given time, in order.
func (f *scrubFixture) startAndScrub(d time.Duration) []string {
	f.startBroker(1)
	time.Sleep(firstScrubDelay - time.Millisecond)
	var mu sync.Mutex
	var read []string
	f.disk.Before(func(op logtest.Op, name string) {
		mu.Lock()
		defer mu.Unlock()
		if op == logtest.Read && strings.HasSuffix(name, ".log") {
			read = append(read, name)
		}
	})
	synctest.Sleep(d)
	f.disk.Before(nil)
	return slices.Compact(read)
}

func (f *scrubFixture) writePosition(p scrub.Position) {
	require.NoError(f.t, log.WriteFile(f.disk, scrubPositionPath, scrub.FileMagic, scrub.FileVersion, p.Encode()))
}

func (f *scrubFixture) requireNoPosition() {
	_, err := log.ReadFile(f.disk, scrubPositionPath, scrub.FileMagic, scrub.FileVersion)
	require.ErrorIs(f.t, err, fs.ErrNotExist)
}

func TestScrubContinuesAfterStopWithoutRepeatingReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScrubFixture(t, 3, 10)
		var read []string
		for range 10 {
			read = append(read, f.startAndScrub(6*scrubReadTime)...)
			require.NoError(t, f.stopBroker(1))
		}
		require.Equal(t, slices.Concat(f.segments, f.segments), read)
	})
}

func TestScrubOfOneLargePartitionContinuesAfterKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScrubFixture(t, 1, 100)
		var read []string
		for range 3 {
			read = append(read, f.startAndScrub(minScrubSaveInterval+5*scrubReadTime)...)
			f.killBroker(1)
		}
		require.Subset(t, read, f.segments)
	})
}

func TestScrubReadsAllRecordsFromAnyPosition(t *testing.T) {
	for name, prepare := range map[string]func(*scrubFixture){
		"inside a partition":    func(f *scrubFixture) { f.writePosition(scrub.Position{Partition: f.ids[1], Offset: 2}) },
		"in the last partition": func(f *scrubFixture) { f.writePosition(scrub.Position{Partition: f.ids[2], Offset: 2}) },
		"past the log's end":    func(f *scrubFixture) { f.writePosition(scrub.Position{Partition: f.ids[1], Offset: 99}) },
		"in a deleted partition": func(f *scrubFixture) {
			f.writePosition(scrub.Position{Partition: partition.ID{Topic: f.ids[2].Topic, Partition: 1}, Offset: 2})
		},
		"damaged": func(f *scrubFixture) {
			f.writePosition(scrub.Position{Partition: f.ids[1]})
			require.NoError(f.t, f.disk.FlipBit(scrubPositionPath, 20, 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newScrubFixture(t, 3, 4)
				prepare(f)
				require.Subset(t, f.startAndScrub(time.Second), f.segments)
				f.requireNoPosition()
			})
		})
	}
}

func TestScrubFinishesIfPositionCannotBeWritten(t *testing.T) {
	for _, fault := range []logtest.Fault{{Op: logtest.Write, Err: syscall.ENOSPC}, {Op: logtest.Sync, Err: syscall.ENOSPC}, {Op: logtest.Create, Err: syscall.EACCES}} {
		synctest.Test(t, func(t *testing.T) {
			f := newScrubFixture(t, 1, 50)
			fault.Name = scrub.FileName + "*"
			fault.Every = 1
			f.disk.Inject(fault)
			require.Len(t, f.startAndScrub(45*scrubReadTime), 45)
			require.NoError(t, f.stopBroker(1))
			f.requireNoPosition()
			require.Equal(t, f.segments, f.startAndScrub(time.Minute))
		})
	}
}

func TestResumedScrubDoesNotClearDamageBeforeItsPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScrubFixture(t, 1, 10)
		f.writePosition(scrub.Position{Partition: f.ids[0], Offset: 5})
		f.startBroker(1)
		time.Sleep(time.Second)
		r := f.node(1).replica(f.ids[0])
		r.markDamaged(log.ErrCorrupt)
		time.Sleep(firstScrubDelay - time.Second + 8*scrubReadTime)
		require.Error(t, r.Health.Damage())
		require.False(t, r.Health.Verified())
		time.Sleep(time.Second)
		require.NoError(t, r.Health.Damage())
	})
}

func TestScrubIsNotHeldByBusyPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScrubFixture(t, 2, 3)
		require.NoError(t, f.disk.FlipBit(f.segments[3], 100, 0))
		require.NoError(t, f.disk.FlipBit(f.segments[3], 200, 0))
		f.startBroker(1)
		time.Sleep(firstScrubDelay - time.Millisecond)
		last := f.node(1).replica(f.ids[1])
		require.NoError(t, last.Health.Damage())
		for range 20 {
			require.Equal(t, partition.OK, f.node(1).Produce(t.Context(), acksAllRequest(f.ids[0]), newBatch(1, 10)).Code)
			time.Sleep(scrubReadTime / 2)
		}
		require.Error(t, last.Health.Damage())
	})
}

func TestDailyScrubOfSmallBrokerWritesNothing(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		f := newScrubFixture(t, 1, 50)
		f.startAndScrub(time.Minute)
		var reads, writes atomic.Int64
		f.disk.Before(func(op logtest.Op, name string) {
			if strings.HasPrefix(name, scrubPositionPath) {
				writes.Add(1)
			}
			if op == logtest.Read && name == f.segments[49] {
				reads.Add(1)
			}
		})
		time.Sleep(scrubInterval)
		require.NoError(t, f.stopBroker(1))
		require.NotZero(t, reads.Load())
		require.Zero(t, writes.Load())
	})
}
