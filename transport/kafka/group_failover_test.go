package kafka_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A member of the new protocol goes on with another listener, with the same epoch and partitions. Clients say in a heartbeat
// only what has changed.
func TestMemberGoesOnAtAnotherListener(t *testing.T) {
	for name, tt := range map[string]struct {
		instance *string
		closes   bool // the listener; otherwise it dies
	}{
		"static, closed": {kmsg.StringPtr("i"), true}, "static, dead": {kmsg.StringPtr("i"), false}, "dead": {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := samsatest.Start(t, 1)
			ctx := within(t, 30*time.Second)
			for _, topic := range []string{"orders-a", "payments"} {
				require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: 3}))
			}
			behind, err := cluster.Dial(ctx)
			require.NoError(t, err)
			first := listenWith(t, behind)
			one, two := dial(t, first.Addr()), dial(t, listenWith(t, cluster.Client()).Addr())
			beat := func(cl *kgo.Client, epoch int32, edit func(*kmsg.ConsumerGroupHeartbeatRequest)) *kmsg.ConsumerGroupHeartbeatResponse {
				r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
				r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = "g", "member", epoch, -1
				if edit != nil {
					edit(r)
				}
				a, err := r.RequestWith(ctx, cl)
				require.NoError(t, err)
				return a
			}
			joined := beat(one, 0, func(r *kmsg.ConsumerGroupHeartbeatRequest) {
				r.RebalanceTimeoutMillis, r.InstanceID, r.Topics = 10_000, tt.instance, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
				r.SubscribedTopicNames, r.SubscribedTopicRegex = []string{"payments"}, kmsg.StringPtr("orders-.*")
			})
			require.Zero(t, joined.ErrorCode)
			require.Len(t, joined.Assignment.Topics, 2)
			described := kmsg.NewPtrConsumerGroupDescribeRequest()
			described.Groups = []string{"g"}
			group, err := described.RequestWith(ctx, one)
			require.NoError(t, err)
			require.Equal(t, []string{"payments"}, group.Groups[0].Members[0].SubscribedTopics)
			require.Equal(t, "orders-.*", *group.Groups[0].Members[0].SubscribedTopicRegex)
			if tt.closes {
				require.NoError(t, first.Close())
			} else {
				require.NoError(t, behind.Close())
			}

			next := beat(two, joined.MemberEpoch, nil)
			require.Zero(t, next.ErrorCode)
			require.Equal(t, joined.MemberEpoch, next.MemberEpoch)
			require.ElementsMatch(t, joined.Assignment.Topics, next.Assignment.Topics)
			require.Nil(t, beat(two, joined.MemberEpoch, nil).Assignment, "it is said once")
			commit := kmsg.NewPtrOffsetCommitRequest()
			commit.Group, commit.MemberID, commit.Generation = "g", "member", next.MemberEpoch
			commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "payments", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}
			resp, err := commit.RequestWith(ctx, two)
			require.NoError(t, err)
			require.Zero(t, resp.Topics[0].Partitions[0].ErrorCode)

			require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "orders-b"}))
			require.Eventually(t, func() bool {
				a := beat(two, next.MemberEpoch, nil)
				require.Zero(t, a.ErrorCode)
				next.MemberEpoch = a.MemberEpoch
				return a.Assignment != nil && len(a.Assignment.Topics) == 3
			}, 10*time.Second, 10*time.Millisecond, "the pattern has moved too")

			require.Equal(t, kerr.FencedMemberEpoch.Code, beat(two, next.MemberEpoch, func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberID = "other" }).ErrorCode)
			left := beat(two, -1, nil)
			require.Zero(t, left.ErrorCode)
			require.Empty(t, members(ctx, t, cluster.Client()))
		})
	}
}

// listenWith opens a listener that works through a client.
func listenWith(t *testing.T, behind *samsa.Client) *kafka.Listener {
	t.Helper()
	port, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	l, err := kafka.Listen(kafka.Config{Client: behind, Listener: port})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// If the process with its listener and its coordinator dies, a client with group.protocol=consumer reads on. It does not hear
// that it has lost its partitions.
func TestConsumerKeepsItsPartitions(t *testing.T) {
	for name, opts := range map[string][]kgo.Opt{"static": {kgo.InstanceID("i")}, "dynamic": nil} {
		t.Run(name, func(t *testing.T) {
			cluster := samsatest.Start(t, 3)
			require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6, Replicas: 3}))
			ctx, peers, lost := within(t, 60*time.Second), serveAll(t, cluster), make(chan map[string][]int32, 100)
			place := samsa.Position{TopicPartition: samsa.TopicPartition{Topic: "a"}}
			require.NoError(t, cluster.Client().Group("g").Commit(ctx, place)) // so the group has a coordinator before its client asks
			gone := func(_ context.Context, _ *kgo.Client, ps map[string][]int32) { lost <- ps }
			cl := dial(t, peers[1], append(opts, kgo.SeedBrokers(peers[1], peers[2], peers[3]), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"),
				kgo.ServerSideBalancer(), kgo.HeartbeatInterval(100*time.Millisecond), kgo.MetadataMinAge(50*time.Millisecond), kgo.OnPartitionsLost(gone), kgo.OnPartitionsRevoked(gone))...)
			read := 0
			readAll := func(n int) {
				for read < n {
					fs := cl.PollFetches(ctx)
					require.NoError(t, fs.Err0())
					read += fs.NumRecords()
				}
			}
			other := dial(t, peers[1], kgo.SeedBrokers(peers[1], peers[2], peers[3]))
			send(t, other, "a", 0, 60)
			readAll(60)
			before := members(ctx, t, cluster.Client())[0]
			at := kadm.NewClient(other).FindGroupCoordinators(ctx, "g")
			require.NoError(t, at.Error())
			require.NoError(t, cluster.Kill(samsa.BrokerID(at["g"].NodeID)))
			send(t, other, "a", 60, 120)
			readAll(120)
			require.Eventually(t, func() bool { // the client's heartbeats reach another listener, which knows its address
				g, err := kadm.NewClient(other).DescribeConsumerGroups(ctx, "g")
				return err == nil && len(g["g"].Members) == 1 && g["g"].Members[0].ClientHost != ""
			}, 20*time.Second, 10*time.Millisecond)
			require.Equal(t, []samsa.MemberInfo{before}, members(ctx, t, cluster.Client()))
			require.Empty(t, lost)
		})
	}
}
