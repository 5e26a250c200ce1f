package scenario

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
)

// withBacklogToCopy runs a test with a fourth broker that has no replicas yet, and with 1 MB in the
// orders topic.
func withBacklogToCopy(t *testing.T, run func(t *testing.T, s *statefulSet)) {
	withStatefulSet(t, nil, func(t *testing.T, s *statefulSet) {
		s.fill(100)
		s.configs[4] = &samsa.Config{ID: 4, Addr: "pod-4", Voters: s.configs[1].Voters, Transport: s.network, FS: log.NewMemFS()}
		s.start(4)
		s.awaitReady(4)
		run(t, s)
	})
}

// moveToFourthBroker replaces broker 3 with broker 4, and waits for that for up to limit.
func (s *statefulSet) moveToFourthBroker(bytesPerSecond int64, limit time.Duration) (took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	began := time.Now()
	err = s.client.Resize(ctx, samsa.ResizeConfig{Brokers: brokerIDs(1, 2, 4), BytesPerSecond: bytesPerSecond})
	return time.Since(began), err
}

func TestResizeCopiesAtItsRateWithoutDelayingSends(t *testing.T) {
	for name, tt := range map[string]struct {
		recordBytes int // sent every 50 ms
		linkDelay   time.Duration
	}{
		"replication within the process": {recordBytes: 10_000},
		"replication over a network":     {recordBytes: 10_000, linkDelay: time.Millisecond},
		"records smaller than the old":   {recordBytes: 10, linkDelay: time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withBacklogToCopy(t, func(t *testing.T, s *statefulSet) {
				require.NoError(t, s.client.TransferLeader(t.Context(), ordersTopic, 0, 1))
				s.network.Delay(podAddr(1), podAddr(4), tt.linkDelay)
				producer := ordersProducer(t, s.brokers[1].Client(), samsa.ProducerConfig{})
				ctx, stop := context.WithCancel(t.Context())
				var slowest time.Duration
				result := make(chan error, 1)
				go func() {
					var err error
					for ; ctx.Err() == nil && err == nil; time.Sleep(50 * time.Millisecond) {
						began := time.Now()
						_, err = producer.Send(t.Context(), samsa.Record{Topic: ordersTopic, Value: make([]byte, tt.recordBytes)})
						slowest = max(slowest, time.Since(began))
					}
					result <- err
				}()
				took, err := s.moveToFourthBroker(100_000, time.Minute)
				stop()
				require.NoError(t, <-result)
				require.NoError(t, err)
				t.Logf("the copy took %v, and the slowest send %v", took, slowest)
				require.InDelta(t, 10, took.Seconds(), 1.5, "1 MB at 100 kB/s")
				require.Less(t, slowest, 200*time.Millisecond)
			})
		})
	}
}

func TestNewCopyRateTakesEffectAtOnce(t *testing.T) {
	withBacklogToCopy(t, func(t *testing.T, s *statefulSet) {
		_, err := s.moveToFourthBroker(10, 3*time.Second) // the first batch uses up 1000 s
		require.ErrorIs(t, err, context.DeadlineExceeded)
		took, err := s.moveToFourthBroker(500_000, time.Minute)
		require.NoError(t, err)
		require.InDelta(t, 2.5, took.Seconds(), 1)
	})
}

func TestCopyRateDoesNotSlowReplicaAfterRestart(t *testing.T) {
	withBacklogToCopy(t, func(t *testing.T, s *statefulSet) {
		_, err := s.moveToFourthBroker(10, time.Second)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		s.stop(2, 20*time.Second)
		s.fill(20)
		s.start(2)
		began := time.Now()
		s.awaitReady(2, 4)
		require.Less(t, time.Since(began), 5*time.Second)
		require.Equal(t, brokerIDs(1, 2, 3), s.isr())
	})
}

func TestCopyRateDoesNotSlowMissingReplicasOfTheOffsets(t *testing.T) {
	withBacklogToCopy(t, func(t *testing.T, s *statefulSet) {
		s.stop(3, time.Minute)
		s.stop(4, time.Minute)
		position := samsa.Position{Topic: ordersTopic, Offset: 1}
		for i := range 100 {
			require.NoError(t, s.client.Group(fmt.Sprint("group-", i)).Commit(t.Context(), position))
		}
		for _, leader := range brokerIDs(1, 2) {
			s.network.Delay(podAddr(leader), podAddr(4), 100*time.Millisecond)
			s.network.Bandwidth(podAddr(leader), podAddr(4), 1e6)
		}
		s.start(4)
		require.NoError(t, s.brokers[4].Ready(t.Context()))
		_, err := s.moveToFourthBroker(10, time.Second)
		require.ErrorIs(t, err, context.DeadlineExceeded)

		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		require.NoError(t, s.brokers[4].InSync(ctx))
	})
}
