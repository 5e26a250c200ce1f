package produce

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A bufferingCluster is a fakeCluster whose StartAttempt stores a batch at once, and has the result ready after
// ackDelay. Its Produce takes a millisecond.
type bufferingCluster struct {
	*fakeCluster
	ackDelay time.Duration
	refuses  func(n int32) bool           // whether the nth call of StartAttempt writes nothing
	code     func(n int32) partition.Code // the result of the nth call
	leader   func(partition.ID) partition.BrokerID
	calls    atomic.Int32

	extraDelay func(partition.ID) time.Duration
	unsent     bool         // an attempt for another broker awaits SendRequests
	requests   atomic.Int32 // calls of SendRequests that had new attempts
}

func newBufferingCluster(ackDelay time.Duration) *bufferingCluster {
	c := &bufferingCluster{
		fakeCluster: newFakeCluster(), ackDelay: ackDelay,
		refuses: func(int32) bool { return false },
		code:    func(int32) partition.Code { return partition.OK },
		leader:  func(partition.ID) partition.BrokerID { return partition.NoBroker },

		extraDelay: func(partition.ID) time.Duration { return 0 },
	}
	c.partitions = 2 * minSyncCallsForBurst
	c.delay = time.Millisecond
	return c
}

func (c *bufferingCluster) CanStartAttempt(partition.ID) bool               { return true }
func (c *bufferingCluster) RemoteLeader(id partition.ID) partition.BrokerID { return c.leader(id) }

func (c *bufferingCluster) SendRequests() {
	if c.unsent {
		c.requests.Add(1)
	}
	c.unsent = false
}

func (c *bufferingCluster) StartAttempt(req partition.ProduceRequest, b log.Batch, notify func()) func(context.Context) (partition.ProduceResponse, error) {
	n := c.calls.Add(1)
	if c.refuses(n) {
		return nil
	}
	c.mu.Lock()
	first, code := c.write(req.ID, b)
	c.mu.Unlock()
	if code != partition.OK {
		return nil
	}
	result := make(chan partition.Code, 1)
	c.unsent = c.unsent || c.leader(req.ID) != partition.NoBroker
	time.AfterFunc(c.ackDelay+c.extraDelay(req.ID), func() {
		result <- c.code(n)
		notify()
	})
	return func(ctx context.Context) (partition.ProduceResponse, error) {
		select {
		case code := <-result:
			return partition.ProduceResponse{Code: code, First: first, Epoch: 3}, nil
		case <-ctx.Done():
			return partition.ProduceResponse{Code: partition.TimedOut}, nil
		}
	}
}

// startBurstProducer returns a producer that behaves as if many calls of SendSync were waiting.
func startBurstProducer(t *testing.T, cfg Config, c *bufferingCluster) *Producer {
	cfg.Partitioner = partition.Manual
	cfg.Dispatch = c
	p, err := New(cfg, asCluster(c))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close(context.Background())) })
	p.syncCalls.Add(minSyncCallsForBurst)
	return p
}

func recordFor(part int, value string) *Record {
	rec := newRecord(value)
	rec.Partition = partition.PartitionID(part)
	return rec
}

// requireEachRecordStoredOnce has three goroutines per partition send records, and checks their offsets.
func requireEachRecordStoredOnce(t *testing.T, p *Producer, c *bufferingCluster) {
	const sendersPerPartition, records = 3, 10
	var senders sync.WaitGroup
	for sender := range sendersPerPartition * c.partitions {
		senders.Go(func() {
			for i := range records {
				value := fmt.Sprint(sender, "/", i)
				meta, err := p.SendSync(t.Context(), recordFor(sender%c.partitions, value))
				if err != nil {
					t.Error(err)
				} else if stored := c.partitionValues("t", meta.Partition)[meta.Offset]; stored != value {
					t.Errorf("the offset of %s has %s", value, stored)
				}
			}
		})
	}
	senders.Wait()
	for part := range c.partitions {
		require.Len(t, c.partitionValues("t", partition.PartitionID(part)), sendersPerPartition*records)
	}
}

func TestDispatcherSendsBurstsWithoutBlockingAttempts(t *testing.T) {
	for _, ackDelay := range []time.Duration{time.Millisecond, sweepInterval, 2 * sweepInterval, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newBufferingCluster(ackDelay)
			requireEachRecordStoredOnce(t, startBurstProducer(t, Config{}, c), c)
			require.Zero(t, c.attempts, "with acknowledgements after %v", ackDelay)
		})
	}
}

func TestDispatcherLeavesRefusedBatchToSenderAndTakesQueueBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBufferingCluster(time.Millisecond)
		c.refuses = func(n int32) bool { return n%3 == 0 }
		requireEachRecordStoredOnce(t, startBurstProducer(t, Config{}, c), c)
		require.EqualValues(t, c.calls.Load()/3, c.attempts)
	})
}

func TestDispatchedBatchIsRetriedWithoutDuplicate(t *testing.T) {
	for _, ackDelay := range []time.Duration{time.Millisecond, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newBufferingCluster(ackDelay)
			c.code = func(n int32) partition.Code { return []partition.Code{partition.OK, partition.Resigned}[n%2] }
			requireEachRecordStoredOnce(t, startBurstProducer(t, Config{}, c), c)
			require.EqualValues(t, (c.calls.Load()+1)/2, c.duplicateBatchCount)
		})
	}
}

func TestDispatchedBatchWithoutResultTimesOutOnTime(t *testing.T) {
	for _, timeout := range []time.Duration{sweepInterval / 2, 5 * sweepInterval, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			c := newBufferingCluster(time.Hour)
			c.delay = time.Hour
			p := startBurstProducer(t, Config{DeliveryTimeout: timeout}, c)
			began := time.Now()
			_, err := p.SendSync(context.Background(), recordFor(0, "a"))
			require.ErrorIs(t, err, ErrTimeout)
			require.ErrorIs(t, err, ErrOutcomeUnknown)
			require.Equal(t, timeout, time.Since(began))
		})
	}
}

func TestCloseAbandonsDispatchedBatchesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startBurstProducer(t, Config{}, newBufferingCluster(time.Hour))
		result := make(chan error, 1)
		go func() {
			_, err := p.SendSync(context.Background(), recordFor(0, "a"))
			result <- err
		}()
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		began := time.Now()
		require.ErrorIs(t, p.Close(ctx), context.Canceled)
		err := <-result
		require.ErrorIs(t, err, ErrClosed)
		require.ErrorIs(t, err, ErrOutcomeUnknown)
		require.Zero(t, time.Since(began))
	})
}

func TestSlowCallbackDelaysNoOtherPartitionOfDispatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBufferingCluster(time.Millisecond)
		p := startBurstProducer(t, Config{}, c)
		go p.SendSync(t.Context(), recordFor(0, "first"))
		synctest.Wait()
		release := make(chan struct{})
		defer close(release)
		p.Send(t.Context(), recordFor(0, "slow"), ReceiverFunc(func(RecordMetadata, error) { <-release }))
		time.Sleep(10 * time.Millisecond)
		require.Equal(t, []string{"first", "slow"}, c.partitionValues("t", 0))

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Millisecond)
		defer cancel()
		_, err := p.SendSync(ctx, recordFor(1, "other"))
		require.NoError(t, err)
	})
}

func TestDispatcherIsOffWhereItCannotGain(t *testing.T) {
	for name, cfg := range map[string]Config{
		"linger":      {Linger: time.Millisecond},
		"compression": {Compression: log.Zstd},
		"no acks":     {Acks: partition.AcksNone},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newBufferingCluster(time.Millisecond)
			_, err := startBurstProducer(t, cfg, c).SendSync(t.Context(), recordFor(0, "a"))
			require.NoError(t, err)
			require.Zero(t, c.calls.Load(), name)
		})
	}
}
