package log_test

import (
	"fmt"
	"math/rand"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/log/removal"
)

// queueingFS is the file system of a broker that removes files in the background.
type queueingFS struct {
	*logtest.Disk
	queue *removal.Queue
}

func (f queueingFS) RemovalQueue() *removal.Queue { return f.queue }

// openQueueingLog opens a log in "d" in which each batch has its own segment.
func openQueueingLog(t *testing.T, disk *logtest.Disk) (*log.Log, *removal.Queue) {
	queue := removal.NewQueue(func(string, error) {})
	l, _, err := log.Open(disk, "d", log.Config{SegmentBytes: 1, ZerosAhead: -1, Space: log.NewSpace(queueingFS{disk, queue}, "d", 1000)})
	require.NoError(t, err)
	return l, queue
}

// queueingLogOf returns a flushed log with one segment for each value.
func queueingLogOf(t *testing.T, values ...string) (*logtest.Disk, *log.Log, *removal.Queue) {
	disk := logtest.NewDisk(log.NewMemFS())
	l, queue := openQueueingLog(t, disk)
	for _, value := range values {
		appendValues(t, l, 0, value)
	}
	require.NoError(t, l.AdvanceRecoveryPoint())
	return disk, l, queue
}

func drainRemovals(queue *removal.Queue) { queue.RemoveWhile(func() bool { return true }) }

// filesBelow returns the names of the files of the segments below base.
func filesBelow(t *testing.T, disk *logtest.Disk, base log.Offset) []string {
	names, err := disk.ReadDir("d")
	require.NoError(t, err)
	return slices.DeleteFunc(names, func(name string) bool { return name >= fmt.Sprintf("%020d", base) })
}

func TestBrokersLogQueuesItsDeletedSegments(t *testing.T) {
	disk, l, queue := queueingLogOf(t, "a", "b", "c")
	require.NoError(t, l.DeleteBefore(2))
	require.Equal(t, []string{"c"}, readValues(t, l, l.Start()))
	queued := filesBelow(t, disk, 2)
	require.Contains(t, queued, filepath.Base(segmentFileAt(0)))

	require.NoError(t, disk.PowerFail(nil))
	require.Len(t, queue.Changed(), 1)
	l, queue = openQueueingLog(t, disk)
	require.Equal(t, []string{"c"}, readValues(t, l, l.Start()))
	require.Equal(t, queued, filesBelow(t, disk, 2), "Open only queues them")
	drainRemovals(queue)
	require.Empty(t, filesBelow(t, disk, 2))
	require.Equal(t, []string{"c"}, readValues(t, l, l.Start()))

	_, queue = openQueueingLog(t, disk)
	require.False(t, queue.HasReady())
}

func TestQueuedDeletionRemovesProducerSnapshotsAtOnce(t *testing.T) {
	disk, l, queue := queueingLogOf(t)
	for sequence := range int32(4) {
		_, err := l.Append(0, idempotentBatch(sequence))
		require.NoError(t, err)
	}
	require.NoError(t, l.AdvanceRecoveryPoint())
	require.NoError(t, l.DeleteBefore(3))
	drainRemovals(queue)
	require.Empty(t, filesBelow(t, disk, 3))
}

func TestAppendRemovesQueuedSegmentsUntilItFits(t *testing.T) {
	value := string(make([]byte, 2000))
	disk, l, _ := queueingLogOf(t, value, value, value, value)
	require.NoError(t, l.DeleteBefore(3))
	require.NoError(t, l.Close())
	disk.Limit(disk.Used() + 1000)
	l, queue := openQueueingLog(t, disk)

	appendValues(t, l, 0, value)
	require.True(t, queue.HasReady())
	appendValues(t, l, 0, value)
	appendValues(t, l, 0, value)
	_, err := l.Append(0, batchOf(value))
	require.ErrorIs(t, err, log.ErrFull)
	require.False(t, queue.HasReady())
}

func TestResetFailsWhileAQueuedSegmentCannotBeRemoved(t *testing.T) {
	disk, l, queue := queueingLogOf(t, "a", "b", "c")
	require.NoError(t, l.DeleteBefore(2))
	end := disk.Inject(logtest.Fault{Op: logtest.Remove, Name: filepath.Base(segmentFileAt(1)), Every: 1, Err: syscall.EBUSY})
	require.ErrorIs(t, l.Reset(0), syscall.EBUSY)
	end()
	appendValues(t, l, 0, "x")
	appendValues(t, l, 0, "y")
	drainRemovals(queue)
	require.NoError(t, l.Close())
	require.Equal(t, []string{"x", "y"}, readValues(t, openLog(t, disk, "d", log.Config{}), 0))
}

// A log deletes records, restarts below them, and reuses their segments' names. The power fails at each call in turn.
func TestQueuedDeletionAndResetSurviveACrashAtAnyPoint(t *testing.T) {
	states := [][]string{{"a", "b", "c", "d"}, {"d"}, nil, {"x"}, {"x", "y"}}
	for seed := range int64(6) {
		for call, reached := 1, 0; reached < len(states)-1; call++ {
			disk, l, queue := queueingLogOf(t, states[0]...)
			write := func(value string) error {
				if _, err := l.Append(0, batchOf(value)); err != nil {
					return err
				}
				_, err := l.Flush()
				return err
			}
			steps := []func() error{
				func() error { return l.DeleteBefore(3) },
				func() error { return l.Reset(0) },
				func() error { return write("x") },
				func() error { return write("y") },
			}
			disk.Crash(call)
			for reached = 0; reached < len(steps) && steps[reached]() == nil; reached++ {
				files := 5
				queue.RemoveWhile(func() bool {
					files--
					return files >= 0
				})
			}
			drainRemovals(queue)
			require.NoError(t, disk.PowerFailKeeping(0.5, rand.New(rand.NewSource(seed*1000+int64(call)))))

			l, queue = openQueueingLog(t, disk)
			drainRemovals(queue)
			at := fmt.Sprintf("seed %d, call %d", seed, call)
			require.Contains(t, states[reached:min(reached+2, len(states))], readValues(t, l, l.Start()), at)
			require.Empty(t, filesBelow(t, disk, l.Start()), at)
		}
	}
}
