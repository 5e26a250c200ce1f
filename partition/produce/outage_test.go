package produce

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// An outageKind is the way in which a partition is unavailable.
type outageKind int32

const (
	noOutage     outageKind = iota
	noLeader                // the only kind that the metadata shows
	diskFull                // the leader responds with an error
	unreachable             // the connection is refused
	silentLeader            // requests get no response
)

const (
	faultyPartition  partition.PartitionID = 0
	healthyPartition partition.PartitionID = 1

	outageRecordBytes = 10_000
)

// An outageCluster has two partitions, of which one may be unavailable.
type outageCluster struct {
	slowLinkCluster
	outage atomic.Int32
}

func (c *outageCluster) setOutage(kind outageKind) { c.outage.Store(int32(kind)) }

func (c *outageCluster) outageOf(id partition.ID) outageKind {
	if id.Partition != faultyPartition {
		return noOutage
	}
	return outageKind(c.outage.Load())
}

func (*outageCluster) Topic(context.Context, string) (Topic, error) {
	return Topic{ID: partition.UUID{1}, Partitions: 2}, nil
}

// A clusterWithOutages shows the outages in its metadata.
type clusterWithOutages struct {
	Cluster
	outages *outageCluster
}

func (c clusterWithOutages) AcceptsRecords(id partition.ID, _ partition.Acks) bool {
	return c.outages.acceptsRecords(id)
}

func (c *outageCluster) acceptsRecords(id partition.ID) bool {
	return c.outageOf(id) != noLeader
}

func (c *outageCluster) Produce(ctx context.Context, req partition.ProduceRequest, b log.Batch) (partition.ProduceResponse, error) {
	for c.outageOf(req.ID) == noLeader {
		if sleepCtx(ctx, 100*time.Millisecond) != nil {
			return partition.ProduceResponse{}, ErrNotSent
		}
	}
	switch c.outageOf(req.ID) {
	case diskFull:
		return partition.ProduceResponse{Code: partition.DiskFull}, nil
	case unreachable:
		return partition.ProduceResponse{}, ErrNotSent
	case silentLeader:
		<-ctx.Done()
		return partition.ProduceResponse{}, ctx.Err()
	default:
		return c.slowLinkCluster.Produce(ctx, req, b)
	}
}

// An outageTrial floods the faulty partition of a producer with an 8 MiB buffer.
type outageTrial struct {
	*outageCluster
	producer *Producer
	failures atomic.Int64
}

const outageBufferBytes = 8 << 20

func withOutageTrial(t *testing.T, bytesPerSecond int, initial outageKind, run func(t *testing.T, tr *outageTrial)) {
	synctest.Test(t, func(t *testing.T) {
		tr := &outageTrial{outageCluster: new(outageCluster)}
		tr.bytesPerSecond = bytesPerSecond
		tr.setOutage(initial)
		var err error
		tr.producer, err = New(Config{Partitioner: partition.Manual, BufferBytes: outageBufferBytes}, clusterWithOutages{asCluster(tr.outageCluster), tr.outageCluster})
		require.NoError(t, err)
		run(t, tr)
		require.NoError(t, tr.producer.Close(t.Context()))
		require.Zero(t, tr.producer.Buffered())
	})
}

func outageRecord(p partition.PartitionID) *Record {
	return &Record{Topic: "t", Partition: p, Value: make([]byte, outageRecordBytes)}
}

func (tr *outageTrial) Receive(_ RecordMetadata, err error) {
	if err != nil {
		tr.failures.Add(1)
	}
}

// flood sends to the faulty partition as fast as the producer allows, until stop is called.
func (tr *outageTrial) flood() (stop func()) {
	var stopped atomic.Bool
	var sender sync.WaitGroup
	sender.Go(func() {
		for !stopped.Load() {
			tr.producer.Send(context.Background(), outageRecord(faultyPartition), tr)
		}
	})
	return func() {
		stopped.Store(true)
		sender.Wait()
	}
}

func (tr *outageTrial) requireHealthySends(t *testing.T, n int) {
	t.Helper()
	for range n {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		_, err := tr.producer.SendSync(ctx, outageRecord(healthyPartition))
		cancel()
		require.NoError(t, err)
	}
}

const fastLink, slowLink = 100_000_000, 125_000

func TestUnavailablePartitionMayFillTheWholeBuffer(t *testing.T) {
	for name, kind := range map[string]outageKind{"no leader": noLeader, "disk full": diskFull, "unreachable": unreachable} {
		t.Run(name, func(t *testing.T) {
			withOutageTrial(t, fastLink, kind, func(t *testing.T, tr *outageTrial) {
				began := time.Now()
				for range 700 {
					tr.producer.Send(t.Context(), outageRecord(faultyPartition), tr)
				}
				require.Less(t, time.Since(began), 2*minOutageDuration)
				tr.requireHealthySends(t, 10)

				stop := tr.flood()
				time.Sleep(time.Second)
				require.LessOrEqual(t, tr.producer.Buffered(), outageBufferBytes)
				require.Greater(t, tr.producer.Buffered(), outageBufferBytes-2*outageRecordBytes)
				tr.setOutage(noOutage)
				stop()
				require.NoError(t, tr.producer.Flush(t.Context()))
				require.Zero(t, tr.failures.Load())
			})
		})
	}
}

func TestSilentLeaderKeepsTheLimitButBlocksNoIdlePartition(t *testing.T) {
	withOutageTrial(t, fastLink, silentLeader, func(t *testing.T, tr *outageTrial) {
		defer tr.flood()()
		time.Sleep(20 * time.Second)
		require.LessOrEqual(t, tr.producer.Buffered(), initialPendingBytesLimit)
		tr.requireHealthySends(t, 100)
	})
}

// Each batch of the healthy partition raises the limit by as much as the silent one uses.
func TestSilentLeaderDoesNotBlockAnEvenLoadBelowBufferBytes(t *testing.T) {
	withOutageTrial(t, fastLink, silentLeader, func(t *testing.T, tr *outageTrial) {
		began := time.Now()
		for range 700 {
			tr.producer.Send(t.Context(), outageRecord(faultyPartition), tr)
			tr.producer.Send(t.Context(), outageRecord(healthyPartition), tr)
		}
		require.Less(t, time.Since(began), time.Second)
		tr.setOutage(noOutage)
		require.NoError(t, tr.producer.Flush(t.Context()))
		require.Zero(t, tr.failures.Load())
	})
}

func TestOutageOnASlowLinkKeepsTheLimit(t *testing.T) {
	withOutageTrial(t, slowLink, noOutage, func(t *testing.T, tr *outageTrial) {
		stop := tr.flood()
		time.Sleep(time.Minute)
		tr.setOutage(noLeader)
		time.Sleep(8 * time.Second)
		require.Less(t, tr.producer.Buffered(), 2*initialPendingBytesLimit)
		tr.setOutage(noOutage)
		time.Sleep(time.Minute)
		stop()
		require.NoError(t, tr.producer.Flush(t.Context()))
		require.Zero(t, tr.failures.Load())
	})
}

func TestBriefRefusalsKeepTheLimit(t *testing.T) {
	withOutageTrial(t, slowLink, unreachable, func(t *testing.T, tr *outageTrial) {
		defer tr.flood()()
		time.Sleep(minOutageDuration / 2)
		tr.setOutage(noOutage)
		time.Sleep(minOutageDuration)
		require.Less(t, tr.producer.Buffered(), 2*initialPendingBytesLimit)
	})
}

func TestLimitAppliesAgainOnceAPartitionHasWrittenABatch(t *testing.T) {
	b := newMemoryBudget(8 << 20)
	a := new(budgetAccount)
	require.NoError(t, b.reserve(t.Context(), nil, a, 1000))
	b.markUnavailable(a)
	require.NoError(t, b.reserve(t.Context(), nil, a, 4<<20))
	b.releaseWritten(a, 1000, deliveryFast)
	require.False(t, b.fitsLimit(a, 1))
	require.Equal(t, 4<<20, b.pendingBytes())
}

func TestIdlePartitionsDoNotStarveALargeRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newMemoryBudget(8 << 20)
		var busy, large, small budgetAccount
		require.NoError(t, b.reserve(t.Context(), nil, &busy, 1000))
		var waiters sync.WaitGroup
		waiters.Go(func() { require.NoError(t, b.reserve(t.Context(), nil, &large, 2<<20)) })
		synctest.Wait()
		waiters.Go(func() { require.NoError(t, b.reserve(t.Context(), nil, &small, 1000)) })
		synctest.Wait()
		require.Zero(t, small.pendingBytes)
		b.release(&busy, 1000)
		require.Equal(t, 2<<20, large.pendingBytes)
		b.release(&large, 2<<20)
		waiters.Wait()
	})
}
