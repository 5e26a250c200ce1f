package local

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wallclock"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/internal/retention"
)

var testNow = time.UnixMilli(1_700_000_000_000)

// recordingHost is a Host that records its calls. Background work is queued until runQueuedWork is
// called.
type recordingHost struct {
	t             *testing.T
	calls         []string
	queuedWork    []func()
	brokerOffline bool
	replica       *Replica
}

func (r *recordingHost) recordCall(format string, args ...any) {
	r.calls = append(r.calls, fmt.Sprintf(format, args...))
}

func (r *recordingHost) WillTruncate(to log.Offset, lossy bool) {
	r.recordCall("truncate to %d, lossy %v", to, lossy)
}
func (r *recordingHost) WillReset(to log.Offset) { r.recordCall("reset to %d", to) }
func (r *recordingHost) Wrote(batches []byte, err error) {
	r.recordCall("wrote %v, failed %v", len(batches) > 0, err != nil)
}
func (r *recordingHost) RunInBackground(do func())     { r.queuedWork = append(r.queuedWork, do) }
func (r *recordingHost) RunAsOwner(do func(time.Time)) { do(testNow) }
func (r *recordingHost) RequestFlush()                 { r.recordCall("due") }
func (r *recordingHost) Trim(start log.Offset)         { r.recordCall("trim to %d", start) }
func (r *recordingHost) Roll() bool                    { r.recordCall("roll"); return r.replica.Log.Roll() == nil }
func (r *recordingHost) Trimmed(before log.Offset)     { r.recordCall("trimmed from %d", before) }
func (r *recordingHost) DeletionFailed(step string, err error) {
	r.recordCall("keeps: %s: %v", step, err)
}
func (r *recordingHost) Propose(replica.AlterISR)                 { r.recordCall("propose") }
func (r *recordingHost) Follow(_ time.Time, l partition.BrokerID) { r.recordCall("follow %d", l) }
func (r *recordingHost) Unfollow()                                { r.recordCall("unfollow") }
func (r *recordingHost) Ack()                                     { r.recordCall("ack") }
func (r *recordingHost) Fetch()                                   { r.recordCall("fetch") }
func (r *recordingHost) FetchHalted(error)                        { r.recordCall("halts") }
func (r *recordingHost) FetchRejected(error)                      { r.recordCall("waits") }
func (r *recordingHost) EpochStarted(err error)                   { r.recordCall("begins, failed %v", err != nil) }
func (r *recordingHost) BecameLeader()                            { r.recordCall("leads") }
func (r *recordingHost) Appended(log.Batch, Appended)             { r.recordCall("appended") }
func (r *recordingHost) DiskFull(bool)                            { r.recordCall("disk full") }
func (r *recordingHost) ReadFailed(log.Offset, error)             { r.recordCall("unread") }
func (r *recordingHost) Damaged(error)                            { r.recordCall("damaged") }
func (r *recordingHost) Offline(error)                            { r.brokerOffline = true; r.recordCall("offline") }
func (r *recordingHost) Down() bool                               { return r.brokerOffline }

// runQueuedWork runs the queued background work, including any that is queued meanwhile.
func (r *recordingHost) CaughtUp()                                { r.recordCall("caught up") }
func (r *recordingHost) RunAsOwnerWithoutDisk(do func(time.Time)) { r.RunAsOwner(do) }
func (*recordingHost) Flushing() func()                           { return func() {} }
func (*recordingHost) OrphanAborted(log.ProducerTransaction)      {}
func (*recordingHost) UnjoinedAborted(log.ProducerTransaction)    {}

func (*recordingHost) WallClock() *wallclock.Clock               { return nil }
func (*recordingHost) Timeline(now time.Time) retention.Timeline { return retention.NewTimeline(now) }
func (*recordingHost) ObserveStorageTime(_, _ time.Time)         {}
func (*recordingHost) ExportStorageTimes(*replica.FetchAnswer)   {}
func (*recordingHost) KeepUnread(_, to log.Offset) log.Offset    { return to }

func (*recordingHost) ClaimSpace(*Producer, log.Batch) (int, error) { return 0, nil }
func (*recordingHost) ReleaseSpace(int)                             {}

func (r *recordingHost) runQueuedWork() {
	for len(r.queuedWork) > 0 {
		do := r.queuedWork[0]
		r.queuedWork = r.queuedWork[1:]
		do()
	}
}

// takeCalls returns and clears the recorded calls.
func (r *recordingHost) takeCalls() []string {
	calls := r.calls
	r.calls = nil
	return calls
}

var testPartitionID = partition.ID{Topic: partition.UUID{7}, Partition: 3}

// newReplica creates an empty replica on broker 1, backed by an in-memory disk with fault
// injection.
func newReplica(t *testing.T, durability partition.Durability) (*Replica, *recordingHost, *logtest.Disk) {
	t.Helper()
	disk := logtest.NewDisk(log.NewMemFS())
	require.NoError(t, disk.MkdirAll("data"))
	dir, err := datadir.Open(datadir.Config{
		FS: disk, Path: "data", Self: 1, Fresh: partition.UUID{1}, Tell: func(datadir.Event) {},
		Log: func(partition.TopicConfig) log.Config { return log.Config{} },
	})
	require.NoError(t, err)
	a := assignment(1, 1, 1)
	found, ok, err := dir.Use(&a, testPartitionID, partition.TopicConfig{Name: "rides", Durability: durability, MaxBatchBytes: 1 << 20})
	require.NoError(t, err)
	require.True(t, ok)
	host := &recordingHost{t: t, replica: new(Replica)}
	host.replica.Init(Config{Self: 1, Lag: time.Second, Dir: dir}, host, found)
	t.Cleanup(func() { _ = found.Log.Close() })
	return host.replica, host, disk
}

// assignment returns broker 1's assignment for a partition whose replicas and ISR are brokers 1 to
// n.
func assignment(leader partition.BrokerID, epoch log.Epoch, n int) replica.Assignment {
	st := partition.State{Leader: leader, Epoch: epoch, PartitionEpoch: partition.PartitionEpoch(epoch)}
	a := replica.Assignment{MinISR: n, Registered: true, Self: 1}
	for i := range n {
		b := partition.BrokerID(i + 1)
		st.Replicas = append(st.Replicas, b)
		if b != 1 {
			a.Peers = append(a.Peers, replica.Peer{ID: b, Epoch: 1, Active: true})
		}
	}
	st.ISR = st.Replicas
	a.State = &st
	return a
}

func singleRecordBatch(at log.Offset, epoch log.Epoch) log.Batch {
	var b log.Builder
	b.Append(testNow.UnixMilli(), []byte("key"), []byte("value"), nil)
	batch := b.Build()
	batch.Place(at, epoch)
	return batch
}

// appendOneRecord appends one record to the leader's log and notifies its state machine.
func appendOneRecord(t *testing.T, r *Replica) {
	t.Helper()
	_, err := r.Log.Append(r.State.Epoch, singleRecordBatch(0, 0))
	require.NoError(t, err)
	r.Step(testNow, replica.Appended{End: r.Log.End()})
	r.flushAppended(testNow)
}

func TestCommitWaitsForLeaderFlushOnlyWithSyncedDurability(t *testing.T) {
	for _, test := range []struct {
		durability partition.Durability
		before     log.Offset // the high watermark before the flush
		flushes    bool       // a flush is started immediately instead of by the timer
	}{
		{partition.Synced, 0, true},
		{partition.Unsynced, 1, false},
	} {
		t.Run(fmt.Sprint(test.durability), func(t *testing.T) {
			r, host, _ := newReplica(t, test.durability)
			a := assignment(1, 1, 1)
			require.True(t, r.Assign(testNow, &a))
			require.Equal(t, []string{"unfollow", "begins, failed false", "leads"}, host.takeCalls())
			appendOneRecord(t, r)
			require.Equal(t, test.before, r.HighWatermark())
			require.Equal(t, test.flushes, len(host.queuedWork) > 0)
			host.runQueuedWork()
			require.Equal(t, log.Offset(1), r.HighWatermark())
		})
	}
}

func TestTopicsWithReplicatedDurabilityAreFlushedPeriodically(t *testing.T) {
	r, host, _ := newReplica(t, partition.Replicated)
	a := assignment(1, 1, 1)
	r.Assign(testNow, &a)
	host.takeCalls()
	appendOneRecord(t, r)
	require.Equal(t, []string{"due"}, host.takeCalls())
	require.Empty(t, host.queuedWork)
	r.FlushDirty()
	host.runQueuedWork()
	require.Equal(t, r.Log.End(), r.Log.Flushed())
	r.FlushDirty()
	require.Empty(t, host.queuedWork, "there is nothing to flush any more")
}

// The order is part of the protocol: disk writes, then the high watermark, then messages.
func TestReplicaWritesLogBeforeAdvancingHighWatermarkAndSendingMessages(t *testing.T) {
	r, host, _ := newReplica(t, partition.Synced)
	a := assignment(2, 1, 2)
	r.Assign(testNow, &a)
	require.Equal(t, []string{"unfollow", "follow 2"}, host.takeCalls())
	require.NoError(t, r.Log.BeginEpoch(1))
	start := log.Offset(0)
	r.Apply(testNow, replica.Output{
		Append: singleRecordBatch(0, 1), Start: &start, Moved: true, HighWatermark: 0, Propose: &replica.AlterISR{}, Ack: true, Left: true,
	})
	require.Equal(t, []string{"wrote true, failed false", "trim to 0", "propose", "ack", "fetch"}, host.takeCalls())
	require.Equal(t, log.Offset(1), r.Log.End())
	host.runQueuedWork()
	require.Equal(t, log.Offset(1), r.Log.Flushed())
}

// After a storage failure the rest of the output is skipped. A full disk is not such a failure.
func TestReplicaGoesOfflineOnDiskFailureButNotOnFullDisk(t *testing.T) {
	for _, test := range []struct {
		name  string
		op    logtest.Op
		cause error
		calls []string
		down  bool
	}{
		{"a write to a full disk", logtest.Write, syscall.ENOSPC, []string{"wrote true, failed true", "disk full", "ack"}, false},
		{"a sync that fails within an append", logtest.Sync, syscall.EIO,
			[]string{"wrote true, failed true", "unfollow", "offline"}, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			r, host, disk := newReplica(t, partition.Synced)
			a := assignment(2, 1, 2)
			r.Assign(testNow, &a)
			require.NoError(t, r.Log.BeginEpoch(1))
			host.takeCalls()
			disk.FailNth(test.op, 1, test.cause)
			r.Apply(testNow, replica.Output{Append: singleRecordBatch(0, 1), Ack: true})
			host.runQueuedWork()
			require.Equal(t, test.calls, host.takeCalls())
			require.Equal(t, test.down, host.brokerOffline)
		})
	}
}

func TestFailedFlushTakesReplicaOffline(t *testing.T) {
	r, host, disk := newReplica(t, partition.Synced)
	a := assignment(1, 1, 1)
	r.Assign(testNow, &a)
	host.produce(t, "one")
	host.takeCalls()
	disk.FailNth(logtest.Sync, 1, syscall.EIO)
	host.runQueuedWork()
	require.Equal(t, []string{"unfollow", "one: storage failed", "offline"}, host.takeCalls())
	require.Zero(t, r.HighWatermark())
}

// produce appends a record with AcksAll, and records the result under name when it arrives.
func (r *recordingHost) produce(t *testing.T, name string) {
	t.Helper()
	p := &Producer{Epoch: log.NoEpoch, Acks: partition.AcksAll, Batch: singleRecordBatch(0, 0)}
	p.Done = func(code partition.Code) { r.recordCall("%s: %v", name, code) }
	require.Equal(t, partition.OK, r.replica.Produce(testNow, p))
	r.replica.ScheduleFlush()
}

// Producers whose records are committed succeed before the role ends. All others fail with
// Resigned.
func TestResigningLeaderCompletesCommittedWritesFirst(t *testing.T) {
	r, host, _ := newReplica(t, partition.Synced)
	a := assignment(1, 1, 1)
	r.Assign(testNow, &a)
	host.produce(t, "one")
	host.runQueuedWork()
	host.produce(t, "two")
	host.takeCalls()
	next := assignment(2, 2, 2)
	require.True(t, r.Assign(testNow, &next))
	require.Equal(t, []string{"one: " + partition.OK.Error(), "unfollow", "two: " + partition.Resigned.Error(), "follow 2"}, host.takeCalls())
	require.False(t, r.Assign(testNow, &next), "the same role again is no change")
	require.Empty(t, host.takeCalls())
}
