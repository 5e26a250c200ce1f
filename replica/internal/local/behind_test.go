package local

import (
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
)

// A rebuiltReplica is behind, has a quarantined segment, and follows broker 2 from outside the ISR.
type rebuiltReplica struct {
	*Replica
	t        *testing.T
	host     *recordingHost
	disk     *logtest.Disk
	sequence int64
}

func newRebuiltReplica(t *testing.T, durability partition.Durability) *rebuiltReplica {
	r, host, disk := newReplica(t, durability)
	rebuilt := &rebuiltReplica{Replica: r, t: t, host: host, disk: disk}
	require.NoError(t, datadir.WriteLabel(disk, r.Path, datadir.Label{ID: r.ID, Topic: r.Topic, Behind: true}))
	quarantined, err := disk.Create(rebuilt.quarantinedSegment())
	require.NoError(t, err)
	require.NoError(t, quarantined.Close())
	rebuilt.restart()
	return rebuilt
}

// restart replaces the replica by one that has only read the label.
func (r *rebuiltReplica) restart() {
	found := datadir.Found{Label: r.storedLabel(), Path: r.Path, Log: r.Log}
	cfg := r.cfg
	r.Replica = new(Replica)
	r.Init(cfg, r.host, found)
	r.follow(1)
}

func (r *rebuiltReplica) follow(epoch log.Epoch) {
	r.Assign(testNow, assignmentWithISR(2, epoch, 2))
	r.host.takeCalls()
}

func assignmentWithISR(leader partition.BrokerID, epoch log.Epoch, isr ...partition.BrokerID) *replica.Assignment {
	a := assignment(leader, epoch, 2)
	a.State.ISR = isr
	return &a
}

func (r *rebuiltReplica) storedLabel() datadir.Label {
	l, err := datadir.ReadLabel(r.disk, r.Path)
	require.NoError(r.t, err)
	return l
}

func (r *rebuiltReplica) quarantinedSegment() string { return filepath.Join(r.Path, "0.log.aside") }

func (r *rebuiltReplica) hasQuarantinedSegment() bool {
	f, err := r.disk.Open(r.quarantinedSegment())
	if err != nil {
		require.ErrorIs(r.t, err, fs.ErrNotExist)
		return false
	}
	return f.Close() == nil
}

func (r *rebuiltReplica) nextFetch() replica.FetchPartition {
	r.sequence++
	req, ok, _ := r.NextFetch(testNow, 2, r.sequence, 1<<20, 0)
	require.True(r.t, ok)
	return req
}

func (r *rebuiltReplica) fetch(answer replica.FetchAnswer, data []byte) {
	req := r.nextFetch()
	r.HandleFetchResponse(testNow, r.sequence, req, answer, data)
}

// getConfirmation fetches a record, and then the leader's confirmation.
func (r *rebuiltReplica) getConfirmation() {
	r.fetch(replica.FetchAnswer{End: 1}, singleRecordBatch(0, 1))
	r.fetch(replica.FetchAnswer{End: 1, CaughtUp: true}, nil)
}

func (r *rebuiltReplica) catchUp() {
	r.getConfirmation()
	r.host.runQueuedWork()
}

func (r *rebuiltReplica) resetLog() {
	r.fetch(replica.FetchAnswer{Code: partition.OutOfRange, Start: 7, End: 9}, nil)
}

func (r *rebuiltReplica) hasReportedCatchUp() bool {
	return slices.Contains(r.host.takeCalls(), "caught up")
}

func TestReplicaClearsBehindOnceConfirmedRecordsAreDurable(t *testing.T) {
	for _, durability := range []partition.Durability{partition.Synced, partition.Replicated, partition.Unsynced} {
		t.Run(durability.String(), func(t *testing.T) {
			r := newRebuiltReplica(t, durability)
			require.NoError(t, r.ClearBehind())
			require.True(t, r.nextFetch().Behind)

			r.getConfirmation()
			require.Equal(t, durability == partition.Unsynced, r.hasReportedCatchUp(), "before the flush")
			require.Equal(t, durability == partition.Unsynced, len(r.host.queuedWork) == 0)
			r.host.runQueuedWork()
			require.Equal(t, durability != partition.Unsynced, r.hasReportedCatchUp(), "after the flush")
			require.True(t, r.nextFetch().Behind)

			require.NoError(t, r.ClearBehind())
			require.Equal(t, []string{"ack"}, r.host.takeCalls())
			require.False(t, r.nextFetch().Behind)
			require.NoError(t, r.ClearBehind())
			require.Empty(t, r.host.takeCalls(), "the label is written once")
			require.NoError(t, r.disk.PowerFail(nil))
			require.False(t, r.storedLabel().Behind)
		})
	}
}

func TestReplicaStaysBehindUntilItsLabelIsWritten(t *testing.T) {
	r := newRebuiltReplica(t, partition.Synced)
	r.catchUp()
	r.disk.Inject(logtest.Fault{Op: logtest.Create, Name: "partition*", Err: syscall.ENOSPC})
	require.ErrorIs(t, r.ClearBehind(), syscall.ENOSPC)
	require.True(t, r.nextFetch().Behind)
	require.NoError(t, r.ClearBehind())
	require.False(t, r.storedLabel().Behind)
}

func TestConfirmationEndsWithItsLeaderIfTheFlushIsPending(t *testing.T) {
	r := newRebuiltReplica(t, partition.Synced)
	r.getConfirmation()
	r.follow(2)
	r.host.runQueuedWork()
	require.False(t, r.hasReportedCatchUp())
	require.False(t, r.nextFetch().CaughtUp, "it asks the new leader")
}

func TestLogResetVoidsConfirmation(t *testing.T) {
	for name, before := range map[string]func(*rebuiltReplica){
		"before the flush": (*rebuiltReplica).getConfirmation,
		"before the label": (*rebuiltReplica).catchUp,
		"after the label":  func(r *rebuiltReplica) { r.catchUp(); require.NoError(t, r.ClearBehind()) },
	} {
		r := newRebuiltReplica(t, partition.Synced)
		before(r)
		r.resetLog()
		r.host.runQueuedWork()
		require.NoError(t, r.ClearBehind())
		require.True(t, r.storedLabel().Behind, name)
		require.True(t, r.nextFetch().Behind, name)
	}
}

// The owner resets the log while another goroutine clears the label. They may take the lock in either order.
func TestLogResetWinsOverConcurrentClearBehind(t *testing.T) {
	for _, resetFirst := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRebuiltReplica(t, partition.Synced)
			r.catchUp()
			release := r.disk.Hold(logtest.Sync, "partition*")
			writers := []func() error{r.writeCaughtUpLabel, r.labelAsBehind}
			if resetFirst {
				slices.Reverse(writers)
			}
			results := make(chan error)
			for _, write := range writers {
				go func() { results <- write() }()
				synctest.Wait()
			}
			release()
			require.NoError(t, <-results)
			require.NoError(t, <-results)
			require.True(t, r.storedLabel().Behind)
			require.True(t, r.Behind.Load())
		})
	}
}

func TestClearBehindKeepsTheEpochOfTheLastReset(t *testing.T) {
	r := newRebuiltReplica(t, partition.Synced)
	r.follow(4)
	r.resetLog()
	r.fetch(replica.FetchAnswer{Start: 7, End: 7, CaughtUp: true}, nil)
	require.NoError(t, r.ClearBehind())
	require.False(t, r.storedLabel().Behind)
	require.Equal(t, log.Epoch(4), r.storedLabel().Since)
}

// A failed write may have replaced the label all the same.
func TestReplicaIsBehindAfterFailedReset(t *testing.T) {
	r := newRebuiltReplica(t, partition.Synced)
	r.catchUp()
	require.NoError(t, r.ClearBehind())
	r.disk.Inject(logtest.Fault{Op: logtest.Rename, Name: "partition*", Err: syscall.ENOSPC})
	r.resetLog()
	require.True(t, r.Behind.Load())
}

func TestQuarantinedSegmentsAreKeptUntilTheReplicaJoinsISR(t *testing.T) {
	inELR := assignmentWithISR(2, 1, 2)
	inELR.State.ELR = []partition.BrokerID{1}
	for name, tt := range map[string]struct {
		restart bool
		next    *replica.Assignment
		kept    bool
	}{
		"it is only in the ELR":         {next: inELR, kept: true},
		"it joins":                      {next: assignmentWithISR(2, 1, 1, 2)},
		"it joins and is elected":       {next: assignmentWithISR(1, 2, 1)},
		"it joins after a crash":        {restart: true, next: assignmentWithISR(2, 1, 1, 2)},
		"a recovery has made it leader": {restart: true, next: assignmentWithISR(1, 2, 1), kept: true},
	} {
		r := newRebuiltReplica(t, partition.Synced)
		r.catchUp()
		require.NoError(t, r.ClearBehind())
		require.True(t, r.hasQuarantinedSegment(), name)
		if tt.restart {
			r.restart()
		}
		require.NoError(t, r.UpdatePartitionLabelFile(tt.next, false))
		require.Equal(t, tt.kept, r.hasQuarantinedSegment(), name)
	}
}

func TestDeletionOfQuarantinedSegmentsIsRetried(t *testing.T) {
	r := newRebuiltReplica(t, partition.Synced)
	r.catchUp()
	require.NoError(t, r.ClearBehind())
	joined := assignmentWithISR(2, 1, 1, 2)
	r.disk.Inject(logtest.Fault{Op: logtest.Remove, Name: "*.aside", Err: syscall.EIO})
	require.Error(t, r.UpdatePartitionLabelFile(joined, false))
	require.NoError(t, r.UpdatePartitionLabelFile(joined, false))
	require.False(t, r.hasQuarantinedSegment())

	r.disk.Inject(logtest.Fault{Op: logtest.Read, Err: syscall.EIO})
	require.NoError(t, r.UpdatePartitionLabelFile(joined, false), "later updates do not list the directory")
}

// A leader of release 0.5.0 confirms nothing.
func TestISREntryClearsBehindWithoutConfirmation(t *testing.T) {
	r := newRebuiltReplica(t, partition.Synced)
	require.NoError(t, r.UpdatePartitionLabelFile(assignmentWithISR(2, 1, 1, 2), false))
	require.False(t, r.storedLabel().Behind)
	require.False(t, r.nextFetch().Behind)
	require.False(t, r.hasQuarantinedSegment())
}
