package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/ops"
	"github.com/samsalog/samsa/transport"
)

// A statefulSet runs three brokers as Kubernetes would: it knows of a broker only the result of its
// readiness probe.
type statefulSet struct {
	t       *testing.T
	network *transport.Network
	configs map[samsa.BrokerID]*samsa.Config
	brokers map[samsa.BrokerID]*samsa.Broker
	client  *samsa.Client
}

func podAddr(id samsa.BrokerID) transport.Addr { return transport.Addr(fmt.Sprint("pod-", id)) }

// withStatefulSet runs a test in a synctest bubble, once all pods are ready and the orders topic
// exists. configure may be nil.
func withStatefulSet(t *testing.T, configure func(*samsa.Config), run func(t *testing.T, s *statefulSet)) {
	synctest.Test(t, func(t *testing.T) {
		s := &statefulSet{t: t, network: transport.NewNetwork(), configs: map[samsa.BrokerID]*samsa.Config{}, brokers: map[samsa.BrokerID]*samsa.Broker{}}
		voters := []samsa.Voter{{ID: 1, Addr: "pod-1"}, {ID: 2, Addr: "pod-2"}, {ID: 3, Addr: "pod-3"}}
		for _, v := range voters {
			s.configs[v.ID] = &samsa.Config{ID: v.ID, Addr: v.Addr, Voters: voters, Transport: s.network, FS: log.NewMemFS()}
			if configure != nil {
				configure(s.configs[v.ID])
			}
			s.start(v.ID)
		}
		s.awaitReady(1, 2, 3)
		var err error
		s.client, err = samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"pod-1", "pod-2", "pod-3"}, Transport: s.network})
		require.NoError(t, err)
		defer s.client.Close()
		require.NoError(t, s.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: ordersTopic}))
		run(t, s)
	})
}

func (s *statefulSet) start(id samsa.BrokerID) {
	b, err := samsa.Open(s.t.Context(), *s.configs[id])
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = b.Close() })
	s.brokers[id] = b
}

// stop shuts a broker down within a grace period, and returns how long that took.
func (s *statefulSet) stop(id samsa.BrokerID, grace time.Duration) time.Duration {
	ctx, cancel := context.WithTimeout(s.t.Context(), grace)
	defer cancel()
	began := time.Now()
	require.NoError(s.t, s.brokers[id].Shutdown(ctx))
	return time.Since(began)
}

// probe returns the reason why a broker's readiness probe fails, or "" if it passes.
func (s *statefulSet) probe(id samsa.BrokerID) string {
	resp := httptest.NewRecorder()
	ops.Ready(s.brokers[id]).ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/ready", nil))
	if resp.Code == http.StatusOK {
		return ""
	}
	return resp.Body.String()
}

func (s *statefulSet) awaitReady(ids ...samsa.BrokerID) {
	deadline := time.Now().Add(2 * time.Minute)
	for _, id := range ids {
		for reason := s.probe(id); reason != ""; reason = s.probe(id) {
			require.True(s.t, time.Now().Before(deadline), reason)
			time.Sleep(time.Second)
		}
	}
}

// limitInbound limits the traffic from each of the other brokers to one broker.
func (s *statefulSet) limitInbound(to samsa.BrokerID, bytesPerSecond int) {
	for from := range s.brokers {
		if from != to {
			s.network.Bandwidth(podAddr(from), podAddr(to), 8*bytesPerSecond)
		}
	}
}

// fill sends n batches of 10 kB to the orders topic.
func (s *statefulSet) fill(n int) {
	producer := ordersProducer(s.t, s.client, samsa.ProducerConfig{})
	for range n {
		_, err := producer.Send(s.t.Context(), samsa.Record{Topic: ordersTopic, Value: make([]byte, 10_000)})
		require.NoError(s.t, err)
	}
	require.NoError(s.t, producer.Close())
}

// restartWithBacklog restarts broker 3 so that it takes about d to catch up. It returns once
// Broker.Ready succeeds.
func (s *statefulSet) restartWithBacklog(d time.Duration) {
	s.stop(3, 20*time.Second)
	s.fill(int(20 * d.Seconds()))
	s.limitInbound(3, 200_000)
	s.start(3)
	s.syncMetadata(3, 2, 1)
}

// syncMetadata waits until the brokers are unfenced and have the controller's metadata.
func (s *statefulSet) syncMetadata(ids ...samsa.BrokerID) {
	for _, id := range ids {
		require.NoError(s.t, s.brokers[id].Ready(s.t.Context()))
	}
}

// cutOffFollower makes a follower leave the ISR while it stays in touch with the controller.
func (s *statefulSet) cutOffFollower() (leader, follower samsa.BrokerID) {
	controller := s.brokers[1].Quorum().Leader
	others := slices.DeleteFunc(brokerIDs(1, 2, 3), func(id samsa.BrokerID) bool { return id == controller })
	leader, follower = others[0], others[1]
	require.NoError(s.t, s.client.TransferLeader(s.t.Context(), ordersTopic, 0, leader))
	s.network.Cut(podAddr(leader), podAddr(follower))
	s.fill(1)
	s.syncMetadata(1, 2, 3)
	require.NotContains(s.t, s.isr(), follower)
	return leader, follower
}

// isr returns the ISR of the orders topic according to the controller, whose metadata never lags.
func (s *statefulSet) isr() []samsa.BrokerID {
	s.syncMetadata(3)
	controller := s.brokers[s.brokers[3].Quorum().Leader]
	return mustInfo(s.t.Context(), s.t, controller.Client(), ordersTopic).Partitions[0].ISR
}

// sendContinuously sends a numbered record every 200 ms. The returned function stops that, and
// checks that every send succeeded and was stored once, in order.
func (s *statefulSet) sendContinuously() (verify func()) {
	producer := ordersProducer(s.t, s.client, samsa.ProducerConfig{DeliveryTimeout: 5 * time.Second})
	ctx, stop := context.WithCancel(s.t.Context())
	var sent []string
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ; ctx.Err() == nil && err == nil; time.Sleep(200 * time.Millisecond) {
			sent = append(sent, strconv.Itoa(len(sent)))
			_, err = producer.Send(s.t.Context(), samsa.Record{Topic: ordersTopic, Key: []byte(sent[len(sent)-1])})
		}
	}()
	s.t.Cleanup(func() { stop(); <-done })
	return func() {
		stop()
		<-done
		require.NoError(s.t, err)
		var stored []string
		end := mustInfo(s.t.Context(), s.t, s.client, ordersTopic).Partitions[0].End
		for rec, err := range s.client.Topic(ordersTopic).Partition(0).Range(s.t.Context(), 0, end) {
			require.NoError(s.t, err)
			if len(rec.Key) > 0 {
				stored = append(stored, string(rec.Key))
			}
		}
		require.Equal(s.t, sent, stored)
	}
}

// Catching up takes longer than a send may wait, and the grace period is too short for Shutdown to
// make up for a probe that passes early.
func TestRollingUpdateThatFollowsTheProbeLosesNoSend(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, replaceDisks := range map[string]bool{"same disks": false, "replaced disks": true} {
		t.Run(name, func(t *testing.T) {
			withStatefulSet(t, nil, func(t *testing.T, s *statefulSet) {
				verify := s.sendContinuously()
				for _, id := range brokerIDs(3, 2, 1) {
					s.stop(id, 2*time.Second)
					if replaceDisks {
						s.configs[id].FS = log.NewMemFS()
					}
					if !replaceDisks || id == 3 {
						s.fill(240)
					}
					s.limitInbound(id, 200_000)
					s.start(id)
					s.awaitReady(id)
					require.Contains(t, []string{"follower", "leader"}, s.brokers[id].Quorum().Role.String())
				}
				verify()
			})
		})
	}
}

// The steps are those of "Scaling" in docs/run/kubernetes.md. Each change of the list of brokers causes a
// rolling update.
func TestScalingStatefulSetLosesNoSend(t *testing.T) {
	withStatefulSet(t, nil, func(t *testing.T, s *statefulSet) {
		verify := s.sendContinuously()
		three := s.configs[1].Voters
		five := slices.Concat(three, []samsa.Voter{{ID: 4, Addr: "pod-4"}, {ID: 5, Addr: "pod-5"}})
		update := func(voters []samsa.Voter) {
			for _, id := range brokerIDs(3, 2, 1) {
				s.stop(id, 20*time.Second)
				s.configs[id].Voters = voters
				s.start(id)
				s.awaitReady(id)
			}
		}
		for _, v := range five[3:] {
			s.configs[v.ID] = &samsa.Config{ID: v.ID, Addr: v.Addr, Voters: five, Transport: s.network, FS: log.NewMemFS()}
			s.start(v.ID)
		}
		s.awaitReady(4, 5)
		update(five)
		require.NoError(t, s.client.Resize(t.Context(), samsa.ResizeConfig{Brokers: brokerIDs(1, 2, 3, 4, 5)}))
		s.awaitReady(1, 2, 3, 4, 5)
		require.Len(t, s.brokers[s.brokers[1].Quorum().Leader].Quorum().Voters, 5)

		require.NoError(t, s.client.Resize(t.Context(), samsa.ResizeConfig{Brokers: brokerIDs(1, 2, 3)}))
		s.stop(5, 20*time.Second)
		s.stop(4, 20*time.Second)
		update(three)
		verify()
	})
}

func TestProbeReportsLagWhileBrokerCatchesUp(t *testing.T) {
	withStatefulSet(t, nil, func(t *testing.T, s *statefulSet) {
		s.restartWithBacklog(12 * time.Second)
		time.Sleep(6 * time.Second)
		require.Regexp(t, `broker 3 is not in sync: replica orders-0 is not in the ISR, with about \d+ records left to fetch`, s.probe(3))
		require.Empty(t, s.probe(1)+s.probe(2))

		time.AfterFunc(time.Millisecond, func() { _ = s.brokers[3].Close() })
		require.ErrorIs(t, s.brokers[3].InSync(t.Context()), samsa.ErrClosed)
	})
}

func TestProbePassesAfterFullRestart(t *testing.T) {
	withStatefulSet(t, nil, func(t *testing.T, s *statefulSet) {
		require.NoError(t, s.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "single", Partitions: 3, Replicas: 1}))
		s.fill(1)
		for _, id := range brokerIDs(1, 2, 3) {
			require.Less(t, s.stop(id, 20*time.Second), 5*time.Second, "no replica is catching up")
		}
		s.start(2)
		s.start(3)
		s.awaitReady(2, 3) // although a partition of broker 1 is offline
		s.start(1)
		s.awaitReady(1, 2, 3)
		require.Len(t, s.isr(), 3)
	})
}

func TestProbeWaitsForVoteUnlessVoterWasRemoved(t *testing.T) {
	configure := func(cfg *samsa.Config) { cfg.DisableSelfHealing, cfg.VoterOnly = true, cfg.ID == 3 }
	withStatefulSet(t, configure, func(t *testing.T, s *statefulSet) {
		replaceDisk := func() {
			s.stop(3, 20*time.Second)
			s.configs[3].FS = log.NewMemFS()
			s.start(3)
			require.NoError(t, s.brokers[3].Ready(t.Context()))
		}
		replaceDisk()
		require.Contains(t, s.probe(3), "it has no vote in the quorum, and DisableSelfHealing is set, so call Client.AddVoter")
		require.NoError(t, s.client.AddVoter(t.Context(), 3))
		require.Empty(t, s.probe(3))

		require.NoError(t, s.client.RemoveVoter(t.Context(), 3))
		require.Empty(t, s.probe(3))
		replaceDisk()
		require.Empty(t, s.probe(3))
	})
}

func TestProbeIgnoresReplicaThatReassignmentAdds(t *testing.T) {
	withStatefulSet(t, nil, func(t *testing.T, s *statefulSet) {
		require.NoError(t, s.client.Reassign(t.Context(), ordersTopic, 0, brokerIDs(1, 2)))
		s.stop(3, 20*time.Second)
		s.fill(160)
		s.limitInbound(3, 200_000)
		s.start(3)
		require.NoError(t, s.brokers[3].Ready(t.Context()))
		require.NoError(t, s.client.Reassign(t.Context(), ordersTopic, 0, brokerIDs(1, 2, 3)))
		require.Empty(t, s.probe(3))
		require.Equal(t, brokerIDs(1, 2), s.isr())
	})
}

func TestProbeToleratesOnlyBriefLag(t *testing.T) {
	withStatefulSet(t, nil, func(t *testing.T, s *statefulSet) {
		_, follower := s.cutOffFollower()
		require.Empty(t, s.probe(follower))
		time.Sleep(11 * time.Second)
		require.Contains(t, s.probe(follower), "replica orders-0 is not in the ISR")
		s.network.Heal()
		s.awaitReady(follower)
		require.Contains(t, s.isr(), follower)
	})
}

func TestShutdownWaitsForReplicaThatPreservesMinISR(t *testing.T) {
	withStatefulSet(t, nil, func(t *testing.T, s *statefulSet) {
		s.restartWithBacklog(8 * time.Second)
		verify := s.sendContinuously()
		require.Greater(t, s.stop(2, time.Minute), 6*time.Second)
		require.Equal(t, brokerIDs(1, 3), s.isr())
		verify()
	})
}

func TestShutdownHandsOverBeforeDeadlineIfReplicaIsTooSlow(t *testing.T) {
	var logs lockedBuffer
	configure := func(cfg *samsa.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&logs, nil)) }
	withStatefulSet(t, configure, func(t *testing.T, s *statefulSet) {
		leader, follower := s.cutOffFollower()
		require.GreaterOrEqual(t, s.stop(leader, 8*time.Second), 6*time.Second)
		require.Equal(t, 1, strings.Count(logs.String(), "shutdown leaves a partition below MinISR"))
		s.awaitReady(follower)
	})
}
