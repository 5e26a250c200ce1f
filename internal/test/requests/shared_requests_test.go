package requests

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/transport"
)

// runSenders lets each sender send n records, one after another, to all targets in turn.
func (s *senderSite) runSenders(senders, n int) {
	var running sync.WaitGroup
	for sender := range senders {
		running.Go(func() {
			for i := range n {
				if o := s.send(s.t.Context(), sender, targets[(sender+i)%len(targets)], 0); o.err != nil {
					s.t.Error(o.err)
				}
			}
		})
	}
	running.Wait()
}

func TestManySendersNeedFewRequests(t *testing.T) {
	forEachSetup(t, setup{}, func(t *testing.T, s *senderSite) {
		s.network.Delay("2", s.producerAddr(), time.Millisecond)
		s.runSenders(16, 50)
		require.Less(t, s.count(produce, produceMany, awaitProduce), 16*50/2)
		require.Empty(t, s.resent())
	})
}

func (s *senderSite) producerAddr() transport.Addr {
	if s.embedded {
		return "1"
	}
	return ""
}

func TestLoneSenderUsesOwnRequestsAndWaitsForNobody(t *testing.T) {
	forEachSetup(t, setup{}, func(t *testing.T, s *senderSite) {
		var commitTime time.Duration
		if s.onDisk {
			commitTime = 2 * fsync // the leader's and the follower's
		}
		for _, to := range targets {
			s.requireAcked([]*outcome{s.send(t.Context(), 0, to, 0)}, commitTime)
		}
		require.Equal(t, len(targets), s.count(produce))
		s.runSenders(7, 5)
		require.Zero(t, s.count(produceMany))
	})
}

func TestLargeBatchesKeepTheirOwnRequests(t *testing.T) {
	forEachSetup(t, setup{}, func(t *testing.T, s *senderSite) {
		s.blockEightSends()
		s.requireWaves(1, 40<<10)
		require.Equal(t, len(targets), s.count(produce))
		require.Zero(t, s.count(produceMany))
	})
}

func TestSharedRequestsShrinkOnSlowLinkAndGrowAgain(t *testing.T) {
	const padding = 8 << 10
	forEachSetup(t, setup{}, func(t *testing.T, s *senderSite) {
		s.blockEightSends()
		mostPartsAfter := func(waves int) (most int) {
			s.requireWaves(waves, padding)
			s.forgetCalls()
			s.requireWaves(2, padding)
			for _, c := range s.requests(produceMany) {
				most = max(most, len(c.Data))
			}
			return most
		}
		s.network.Bandwidth(s.producerAddr(), "2", 1e6)
		require.Less(t, mostPartsAfter(3), 8, "8 parts need more than half a second")
		s.network.Heal()
		require.GreaterOrEqual(t, mostPartsAfter(3), 8)
	})
}

func TestSmallBatchesThatExceedAPacketReportSuspectLeader(t *testing.T) {
	forEachStorage(t, setup{}, func(t *testing.T, s *senderSite) {
		s.blockEightSends()
		s.intercept(func(ctx context.Context, f transport.Frame, forward func() (transport.Frame, error)) (transport.Frame, error) {
			if len(contentsOf(f)) > 1400 {
				return hang(ctx)
			}
			return forward()
		})
		s.startWave(s.within(1100*time.Millisecond), 200)()
		require.True(t, slices.ContainsFunc(s.requests(protocol.Ping.Kind), func(c *spiedCall) bool {
			ping, err := protocol.Ping.DecodeRequest(c.Head)
			return err == nil && ping.Suspect == 2
		}))
	})
}

// Every test checks the frames at its end. Here, later batches could take the memory of failed requests.
func TestFramesOfFailedRequestsNeverChange(t *testing.T) {
	forEachSetup(t, setup{}, func(_ *testing.T, s *senderSite) {
		s.blockEightSends()
		s.fail(map[transport.Kind]error{produceMany: transport.ErrBroken})
		s.requireWaves(3, 0)
	})
}

func TestTopicDeniedByACLsFailsAlone(t *testing.T) {
	forEachStorage(t, setup{}, func(t *testing.T, s *senderSite) {
		require.NoError(t, s.admin.EnforceACLs(t.Context(), true))
		require.NoError(t, s.admin.CreateACLs(t.Context(),
			samsa.ACL{Principal: "User:*", Resource: samsa.ResourceTopic, Name: "*", Operation: samsa.ACLAll},
			samsa.ACL{Principal: "User:*", Resource: samsa.ResourceTopic, Name: slow, Operation: samsa.ACLWrite, Deny: true}))
		time.Sleep(time.Second)
		for _, o := range s.requireOnlySlowDenied() {
			require.ErrorContains(t, o.err, "lacks the permission Write on")
		}
	})
}

func TestTopicDeniedByAuthorizeFailsAlone(t *testing.T) {
	var deny atomic.Bool
	authorize := func(req samsa.Request) error {
		if deny.Load() && req.Topic == slow && req.Operation == samsa.OpWrite {
			return errors.New("no rights")
		}
		return nil
	}
	forEachStorage(t, setup{authorize: authorize}, func(_ *testing.T, s *senderSite) {
		deny.Store(true)
		defer deny.Store(false)
		s.requireOnlySlowDenied()
	})
}

func (s *senderSite) requireOnlySlowDenied() []*outcome {
	s.blockEightSends()
	outcomes := s.wave(s.t.Context())
	s.requireAcked(outcomes[fast], healthyLatency)
	s.requireFailed(outcomes[slow], false)
	for _, o := range outcomes[slow] {
		require.ErrorIs(s.t, o.err, samsa.ErrDenied)
	}
	require.Zero(s.t, s.count(produce))
	return outcomes[slow]
}

func TestEarlierReleaseGetsOwnRequestsUntilItsEpochChanges(t *testing.T) {
	for name, rejection := range map[string]error{
		"not sent":        transport.ErrUnknownKind,
		"unknown outcome": &transport.RemoteError{Text: transport.ErrUnknownKind.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			forEachSetup(t, shortTimeout, func(t *testing.T, s *senderSite) {
				s.blockEightSends()
				s.fail(map[transport.Kind]error{produceMany: rejection, produce: transport.ErrRefused})
				var unknown int
				for _, outcomes := range s.wave(t.Context()) {
					for _, o := range outcomes {
						require.Error(t, o.err)
						if errors.Is(o.err, samsa.ErrOutcomeUnknown) {
							unknown++
						}
					}
				}
				var rejected int
				for _, c := range s.requests(produceMany) {
					rejected += strings.Count(string(c.sent), "<record")
				}
				require.Positive(t, rejected)
				require.Equal(t, map[string]int{"unknown outcome": rejected}[name], unknown)

				s.fail(nil)
				s.forgetCalls()
				s.blockEightSends()
				s.requireWaves(3, 0)
				require.Zero(t, s.count(produceMany))
				if s.onDisk {
					s.restart(2, 0)
					s.leadAllFromBroker2()
					s.blockEightSends()
					s.requireWaves(3, 0)
					require.Positive(t, s.count(produceMany))
				}
			})
		})
	}
}
