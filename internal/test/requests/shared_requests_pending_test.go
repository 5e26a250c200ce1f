package requests

import (
	"bytes"
	"context"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/transport"
)

const (
	healthyLatency = 6 * time.Millisecond // a commit, and the leader's wait for the other parts
	stall          = 700 * time.Millisecond
)

var shortTimeout = setup{producer: samsa.ProducerConfig{DeliveryTimeout: stall}}

// requireOnlySlowStalls sends a wave while a fault blocks the topic slow, and then ends the fault.
func (s *senderSite) requireOnlySlowStalls(endFault func()) {
	s.t.Helper()
	s.blockEightSends()
	time.AfterFunc(stall, endFault)
	outcomes := s.wave(s.t.Context())
	s.requireAcked(outcomes[fast], healthyLatency)
	s.requireAcked(outcomes[slow], stall+healthyLatency)
	require.GreaterOrEqual(s.t, outcomes[slow][0].took, stall, "the fault has had no effect")
	require.Positive(s.t, s.count(awaitProduce))
	require.Empty(s.t, s.resent())
}

func TestSilentFollowerDelaysOnlyItsPartitions(t *testing.T) {
	forEachSetup(t, setup{}, func(_ *testing.T, s *senderSite) {
		s.network.Pause("3")
		s.requireOnlySlowStalls(func() { s.network.Resume("3") })
	})
}

func TestHungSegmentDelaysOnlyItsPartition(t *testing.T) {
	for _, embedded := range []bool{false, true} {
		setup{embedded: embedded, onDisk: true}.run(t, func(_ *testing.T, s *senderSite) {
			time.Sleep(time.Minute) // idle partitions write to their segments at once
			release := make(chan struct{})
			s.disks[2].Before(func(op logtest.Op, name string) {
				if op == logtest.Write && strings.Contains(name, slow+"-") {
					<-release
				}
			})
			s.requireOnlySlowStalls(func() { close(release) })
		})
	}
}

func TestSlowAuthorizeDelaysOnlyItsTopic(t *testing.T) {
	var release atomic.Pointer[chan struct{}]
	authorize := func(req samsa.Request) error {
		if held := release.Load(); held != nil && req.Topic == slow {
			<-*held
		}
		return nil
	}
	forEachStorage(t, setup{authorize: authorize}, func(_ *testing.T, s *senderSite) {
		release.Store(new(make(chan struct{})))
		s.requireOnlySlowStalls(func() { close(*release.Swap(nil)) })
	})
}

// In one process, a pending append reads the producer's memory.
func TestAbandonedPendingPartKeepsItsBytes(t *testing.T) {
	forEachSetup(t, setup{}, func(t *testing.T, s *senderSite) {
		s.blockEightSends()
		s.network.Pause("3")
		s.wave(s.within(stall))
		s.network.Resume("3")
		s.requireWaves(3, 0)
		for _, c := range s.requests(produceMany) {
			for _, o := range s.outcomes {
				if o.err != nil && bytes.Contains(c.sent, []byte(o.value)) {
					require.True(t, bytes.Contains(contentsOf(c.Frame), []byte(o.value)), "%s is overwritten", o.value)
				}
			}
		}
	})
}

func TestSlowCommitsSendNoBatchTwice(t *testing.T) {
	for _, allowDuplicates := range []bool{false, true} {
		forEachSetup(t, setup{producer: samsa.ProducerConfig{AllowDuplicates: allowDuplicates}}, func(t *testing.T, s *senderSite) {
			s.network.Delay("2", "1", 30*time.Millisecond)
			s.network.Delay("2", "3", 300*time.Millisecond)
			s.runSenders(32, 6)
			require.Positive(t, s.count(awaitProduce))
			require.Empty(t, s.resent())
		})
	}
}

// requirePendingOutcomesUnknown sends a wave whose parts for the topic slow stay pending until their sends fail.
func (s *senderSite) requirePendingOutcomesUnknown(ctx context.Context, within time.Duration) {
	s.t.Helper()
	s.blockEightSends()
	s.network.Pause("3")
	defer s.network.Resume("3")
	began := time.Now()
	outcomes := s.wave(ctx)
	s.requireAcked(outcomes[fast], healthyLatency)
	s.requireFailed(outcomes[slow], true)
	require.LessOrEqual(s.t, time.Since(began), within)
	require.Positive(s.t, s.count(awaitProduce))
}

func TestCanceledPendingPartReportsUnknownOutcome(t *testing.T) {
	forEachSetup(t, setup{}, func(t *testing.T, s *senderSite) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(stall, cancel)
		s.requirePendingOutcomesUnknown(ctx, stall)
		requireNoCallsLeft(t)
	})
}

func TestTimedOutPendingPartReportsUnknownOutcome(t *testing.T) {
	forEachSetup(t, shortTimeout, func(t *testing.T, s *senderSite) {
		s.requirePendingOutcomesUnknown(t.Context(), stall+healthyLatency)
		requireNoCallsLeft(t)
	})
}

func TestRefusedAwaitReportsUnknownOutcome(t *testing.T) {
	forEachSetup(t, shortTimeout, func(t *testing.T, s *senderSite) {
		s.fail(map[transport.Kind]error{awaitProduce: transport.ErrRefused, produce: transport.ErrRefused})
		s.requirePendingOutcomesUnknown(t.Context(), stall+healthyLatency)
	})
}

func TestLeaderChangeCancelsOnlyItsPartition(t *testing.T) {
	forEachSetup(t, setup{}, func(t *testing.T, s *senderSite) {
		s.blockEightSends()
		released := s.within(stall)
		s.intercept(func(_ context.Context, f transport.Frame, forward func() (transport.Frame, error)) (transport.Frame, error) {
			resp, err := forward()
			if f.Kind == produceMany { // so that only the metadata tells the client of the change
				<-released.Done()
			}
			return resp, err
		})
		wait := s.startWave(t.Context(), 0)
		time.Sleep(200 * time.Millisecond)
		require.NoError(t, s.admin.TransferLeader(t.Context(), slow, 3, 3))
		outcomes := wait()
		moved := outcomes[slow][3]
		s.requireAcked([]*outcome{moved}, 300*time.Millisecond)
		s.requireAcked(slices.Concat(outcomes[fast], outcomes[slow]), stall)
		require.Equal(t, []string{moved.value}, s.resent())
	})
}

func TestCloseWithPendingPartsLeaksNoGoroutine(t *testing.T) {
	for name, closeIt := range map[string]func(*senderSite){
		"producer": func(s *senderSite) { _ = s.producer.Close() },
		"client": func(s *senderSite) {
			if s.embedded {
				_ = s.brokers[1].Close()
				s.admin = s.brokers[2].Client()
			}
			_ = s.client.Close()
		},
		"leader": func(s *senderSite) { _ = s.brokers[2].Close() },
	} {
		t.Run(name, func(t *testing.T) {
			forEachSetup(t, shortTimeout, func(t *testing.T, s *senderSite) {
				s.blockEightSends()
				s.network.Pause("3")
				defer s.network.Resume("3")
				wait := s.startWave(t.Context(), 0)
				time.Sleep(20 * time.Millisecond)
				require.Positive(t, s.count(awaitProduce))
				closeIt(s)
				requireNoCallsLeft(t)
				s.requireFailed(wait()[slow], true)
				if name == "leader" { // a partition below its MinISR cannot be read to its end
					s.open(2)
				}
			})
		})
	}
}

// requireNoCallsLeft requires that no goroutine of a client or a broker works on a shared request.
func requireNoCallsLeft(t *testing.T) {
	t.Helper()
	synctest.Wait()
	buf := make([]byte, 4<<20)
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		require.NotContains(t, stack, "partition/multiproduce.")
	}
}
