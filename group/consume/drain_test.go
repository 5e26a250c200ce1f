package consume

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// A drainingReader is a consumer of two partitions whose drains last until finish is closed.
type drainingReader struct {
	*Consumer
	t       *testing.T
	cluster *fakeCluster
	finish  chan struct{}
	events  chan string
}

func newDrainingReader(t *testing.T, cfg Config) *drainingReader {
	r := &drainingReader{t: t, cluster: newFakeCluster(), finish: make(chan struct{}), events: make(chan string, 10)}
	record := func(kind string) func([]TopicPartition) {
		return func(partitions []TopicPartition) { r.events <- fmt.Sprint(kind, partitions) }
	}
	cfg.Drainer = r
	cfg.Manual, cfg.OnRevoked, cfg.OnLost = true, record("revoked"), record("lost")
	r.cluster.assignPartitions(testPartitionID(0), testPartitionID(1))
	r.Consumer = newTestConsumer(t, cfg, r.cluster)
	return r
}

func (r *drainingReader) Drain(partitions []TopicPartition, _ bool) func(func([]TopicPartition)) {
	r.events <- fmt.Sprint("drain", partitions)
	return func(release func([]TopicPartition)) {
		<-r.finish
		release(partitions)
	}
}

func (r *drainingReader) Resume([]TopicPartition) []TopicPartition { return nil }

// poll returns the partitions of the records of one Poll, which waits for up to 5 s.
func (r *drainingReader) poll() (partitions []partition.PartitionID) {
	ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Second)
	defer cancel()
	recs, err := Poll(ctx, r.Consumer, 1, copyRecord)
	if err != nil {
		require.ErrorIs(r.t, err, context.DeadlineExceeded)
	}
	for _, rec := range recs {
		partitions = append(partitions, rec.Partition)
	}
	return partitions
}

func (r *drainingReader) requireEvents(want ...string) {
	r.t.Helper()
	synctest.Wait()
	var got []string
	for len(r.events) > 0 {
		got = append(got, <-r.events)
	}
	require.Equal(r.t, want, got)
}

func (r *drainingReader) owned() (ids []partition.ID) {
	r.cluster.withLock(func() { ids = r.cluster.heartbeats[len(r.cluster.heartbeats)-1].Owned })
	return ids
}

func TestDrainFollowsLastRecordAndLetsOtherPartitionsDeliver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDrainingReader(t, groupConfig())
		r.cluster.appendRecords(testPartitionID(0), 10)
		require.Equal(t, []partition.PartitionID{0}, r.poll())
		r.cluster.assignPartitions(testPartitionID(1))
		r.requireEvents() // the reader may not have queued its record yet
		require.Empty(t, r.poll())
		r.requireEvents("drain[a/0]")

		r.cluster.appendRecords(testPartitionID(1), 1)
		require.Equal(t, []partition.PartitionID{1}, r.poll())
		require.Empty(t, r.poll())
		require.Len(t, r.owned(), 2)
		require.True(t, r.stateForTest().Rebalancing)

		close(r.finish)
		r.requireEvents("revoked[a/0]")
		require.Equal(t, []partition.ID{testPartitionID(1)}, r.owned())
		require.False(t, r.stateForTest().Rebalancing)
	})
}

func TestDrainFreesBufferOfRevokedPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := groupConfig()
		cfg.BufferBytes = 1
		r := newDrainingReader(t, cfg)
		defer close(r.finish)
		r.cluster.appendRecords(testPartitionID(0), 100)
		require.Equal(t, []partition.PartitionID{0}, r.poll())
		r.cluster.assignPartitions(testPartitionID(1))
		synctest.Wait()
		require.Empty(t, r.poll())
		for range 3 {
			r.cluster.appendRecords(testPartitionID(1), 1)
			require.Equal(t, []partition.PartitionID{1}, r.poll())
		}
	})
}

func TestDrainDelaysNoLossAndRevokesNoLaterAssignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDrainingReader(t, groupConfig())
		require.Empty(t, r.poll())
		r.cluster.assignPartitions(testPartitionID(1))
		r.requireEvents("drain[a/0]")
		r.cluster.withLock(func() { r.cluster.memberFenced = true })
		r.cluster.assignPartitions(testPartitionID(0), testPartitionID(1))
		r.requireEvents("lost[a/0 a/1]")
		require.Empty(t, r.poll())
		require.Len(t, r.Assigned(), 2)

		close(r.finish)
		r.requireEvents()
		r.cluster.appendRecords(testPartitionID(0), 1)
		require.Equal(t, []partition.PartitionID{0}, r.poll())
	})
}

func TestOnRevokedBlocksDeliveryWithoutDrainer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.assignPartitions(testPartitionID(0), testPartitionID(1))
		cfg := groupConfig()
		cfg.OnRevoked = func([]TopicPartition) {
			f.appendRecords(testPartitionID(1), 1)
			time.Sleep(2 * time.Second)
		}
		c := newTestConsumer(t, cfg, f)
		began := time.Now()
		time.AfterFunc(time.Second, func() { f.assignPartitions(testPartitionID(1)) })
		readRecords(t, t.Context(), c, 1)
		require.Equal(t, 3*time.Second, time.Since(began))
	})
}
