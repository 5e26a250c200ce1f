package scenario

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
)

const (
	backlogTopic = "backlog"
	backlogBytes = 6_000_000
)

// A copyLink is the link from broker 1, which leads all partitions, to broker 3.
type copyLink struct {
	bitsPerSecond int
	roundTrip     time.Duration
}

func (l copyLink) transferTime(bytes int) time.Duration {
	return time.Duration(8*bytes) * time.Second / time.Duration(l.bitsPerSecond)
}

// withBacklogBehind runs a test in which broker 3 is in sync for the orders topic, and has none of
// the backlog topic.
func withBacklogBehind(t *testing.T, link copyLink, batchBytes int, run func(t *testing.T, s *statefulSet)) {
	withStatefulSet(t, nil, func(t *testing.T, s *statefulSet) {
		require.NoError(t, s.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: backlogTopic, Partitions: 4, Replicas: 2}))
		s.assignBacklog(1, 2)
		require.NoError(t, s.client.TransferLeader(t.Context(), ordersTopic, 0, 1))
		for _, p := range unexported.KnownPartitions(s.client, backlogTopic) {
			require.NoError(t, s.client.TransferLeader(t.Context(), backlogTopic, p.ID(), 1))
		}
		producer := ordersProducer(t, s.client, samsa.ProducerConfig{})
		for i := range backlogBytes / batchBytes {
			_, err := producer.Send(t.Context(), samsa.Record{Topic: backlogTopic, Key: []byte(numberedValue(i)), Value: make([]byte, batchBytes)})
			require.NoError(t, err)
		}
		s.network.Bandwidth(podAddr(1), podAddr(3), link.bitsPerSecond)
		s.network.Delay(podAddr(1), podAddr(3), link.roundTrip/2)
		s.network.Delay(podAddr(3), podAddr(1), link.roundTrip/2)
		run(t, s)
	})
}

// assignBacklog reassigns the backlog topic, and returns how long that took.
func (s *statefulSet) assignBacklog(replicas ...samsa.BrokerID) time.Duration {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	began := time.Now()
	partitions := unexported.KnownPartitions(s.client, backlogTopic)
	for _, p := range partitions {
		require.NoError(s.t, s.client.Reassign(ctx, backlogTopic, p.ID(), replicas))
	}
	for _, p := range partitions {
		require.NoError(s.t, p.AwaitReassigned(ctx))
	}
	return time.Since(began)
}

// sendsDuring sends a record at each interval while run runs, and returns the sorted latencies.
func (s *statefulSet) sendsDuring(record samsa.Record, interval time.Duration, run func()) []time.Duration {
	producer := ordersProducer(s.t, s.client, samsa.ProducerConfig{})
	ctx, stop := context.WithCancel(s.t.Context())
	var (
		sends     sync.WaitGroup
		mu        sync.Mutex
		latencies []time.Duration
	)
	send := func() {
		began := time.Now()
		if _, err := producer.Send(s.t.Context(), record); err != nil {
			s.t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		latencies = append(latencies, time.Since(began))
	}
	sends.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(interval) {
			sends.Go(send)
		}
	})
	func() {
		defer sends.Wait()
		defer stop()
		run()
	}()
	slices.Sort(latencies)
	return latencies
}

func TestCopyDelaysLiveSendsByAboutOneBatch(t *testing.T) {
	const batchBytes = 100_000
	link := copyLink{20e6, time.Millisecond}
	withBacklogBehind(t, link, batchBytes, func(t *testing.T, s *statefulSet) {
		latencies := s.sendsDuring(samsa.Record{Topic: ordersTopic}, 20*time.Millisecond, func() {
			time.Sleep(time.Second / 4) // the orders partition becomes active
			s.assignBacklog(1, 2, 3)
		})
		require.Less(t, latencies[len(latencies)/2], link.transferTime(batchBytes))
		require.Less(t, latencies[len(latencies)-1], 3*link.transferTime(batchBytes))
	})
}

func TestReturningBrokerDoesNotDelaySendsToThePartitionThatItCopies(t *testing.T) {
	withStatefulSet(t, nil, func(t *testing.T, s *statefulSet) {
		require.NoError(t, s.client.TransferLeader(t.Context(), ordersTopic, 0, 1))
		latencies := s.sendsDuring(samsa.Record{Topic: ordersTopic}, 100*time.Millisecond, func() {
			s.restartWithBacklog(5 * time.Second)
			s.awaitReady(3)
		})
		require.Less(t, latencies[len(latencies)-1], 500*time.Millisecond)
	})
}

func TestCopyKeepsAnIdleLinkBusy(t *testing.T) {
	for name, link := range map[string]copyLink{
		"short link": {100e6, time.Millisecond},
		"long link":  {10e6, 20 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withBacklogBehind(t, link, 20_000, func(t *testing.T, s *statefulSet) {
				require.Less(t, s.assignBacklog(1, 2, 3), link.transferTime(backlogBytes)*5/4)
			})
		})
	}
}

func TestCopyFinishesUnderLiveLoad(t *testing.T) {
	const recordBytes = 50_000
	link := copyLink{100e6, time.Millisecond}
	for name, tt := range map[string]struct {
		topic   string
		percent time.Duration // of the link's bandwidth
	}{
		"another topic saturates the link": {ordersTopic, 105},
		"the copied topic grows":           {backlogTopic, 70},
	} {
		t.Run(name, func(t *testing.T) {
			withBacklogBehind(t, link, 20_000, func(t *testing.T, s *statefulSet) {
				record := samsa.Record{Topic: tt.topic, Value: make([]byte, recordBytes)}
				s.sendsDuring(record, link.transferTime(recordBytes)*100/tt.percent, func() {
					require.Less(t, s.assignBacklog(1, 2, 3), 12*link.transferTime(backlogBytes))
					require.Equal(t, brokerIDs(1, 2, 3), s.isr())
				})
			})
		})
	}
}

// Producers wait for a replica that has almost caught up, so it must not share responses with a large copy.
func TestReturningBrokerCopiesALivePartitionBeforeALargeBacklog(t *testing.T) {
	link := copyLink{20e6, time.Millisecond}
	withBacklogBehind(t, link, 200_000, func(t *testing.T, s *statefulSet) {
		record := samsa.Record{Topic: ordersTopic, Value: make([]byte, 10_000)}
		latencies := s.sendsDuring(record, 20*time.Millisecond, func() {
			ordersPartition := s.client.Topic(ordersTopic).Partition(0)
			require.NoError(t, s.client.Reassign(t.Context(), ordersTopic, 0, brokerIDs(1, 2)))
			require.NoError(t, ordersPartition.AwaitReassigned(t.Context()))
			time.Sleep(time.Second / 2)
			require.NoError(t, s.client.Reassign(t.Context(), ordersTopic, 0, brokerIDs(1, 2, 3)))
			s.assignBacklog(1, 2, 3)
		})
		require.Less(t, latencies[len(latencies)-1], 500*time.Millisecond)
	})
}

func TestCopyThatIsNeededForMinISRDoesNotYield(t *testing.T) {
	link := copyLink{100e6, time.Millisecond}
	withBacklogBehind(t, link, 20_000, func(t *testing.T, s *statefulSet) {
		s.assignBacklog(1, 3)
		s.stop(3, 20*time.Second)
		producer := ordersProducer(t, s.client, samsa.ProducerConfig{Acks: samsa.AcksLeader})
		for i := range backlogBytes / 20_000 {
			_, err := producer.Send(t.Context(), samsa.Record{Topic: backlogTopic, Key: []byte(numberedValue(i)), Value: make([]byte, 20_000)})
			require.NoError(t, err)
		}
		s.network.Delay(podAddr(3), podAddr(1), 10*time.Millisecond)
		s.start(3)
		s.syncMetadata(3)
		s.sendsDuring(samsa.Record{Topic: ordersTopic}, 20*time.Millisecond, func() {
			began := time.Now()
			require.NoError(t, s.brokers[3].InSync(t.Context()))
			require.Less(t, time.Since(began), link.transferTime(backlogBytes)*13/10)
		})
	})
}
