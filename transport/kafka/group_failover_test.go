package kafka_test

import (
	"context"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A member of the consumer protocol continues at another listener with the same epoch and
// partitions, although its heartbeats carry only changes.
func TestConsumerProtocolMemberKeepsPartitionsAtAnotherListener(t *testing.T) {
	for name, tt := range map[string]struct {
		instance *string
		closes   bool // the first listener closes cleanly rather than dying
	}{
		"static, closed": {new("i"), true}, "static, dead": {new("i"), false}, "dead": {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := samsatest.Start(t, 1)
			ctx := contextWithTimeout(t, 30*time.Second)
			for _, topic := range []string{"orders-a", "payments"} {
				require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: 3}))
			}
			samsaClient, err := cluster.Dial(ctx)
			require.NoError(t, err)
			first := startListenerWithClient(t, samsaClient)
			one, two := newKafkaClient(t, first.Addr()), newKafkaClient(t, startListenerWithClient(t, cluster.Client()).Addr())
			heartbeat := func(cl *kgo.Client, epoch int32, edit func(*kmsg.ConsumerGroupHeartbeatRequest)) *kmsg.ConsumerGroupHeartbeatResponse {
				r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
				r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = "g", "member", epoch, -1
				if edit != nil {
					edit(r)
				}
				a, err := r.RequestWith(ctx, cl)
				require.NoError(t, err)
				return a
			}
			joined := heartbeat(one, 0, func(r *kmsg.ConsumerGroupHeartbeatRequest) {
				r.RebalanceTimeoutMillis, r.InstanceID, r.Topics = 10_000, tt.instance, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
				r.SubscribedTopicNames, r.SubscribedTopicRegex = []string{"payments"}, new("orders-.*")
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
				require.NoError(t, samsaClient.Close())
			}

			next := heartbeat(two, joined.MemberEpoch, nil)
			require.Zero(t, next.ErrorCode)
			require.Equal(t, joined.MemberEpoch, next.MemberEpoch)
			require.ElementsMatch(t, joined.Assignment.Topics, next.Assignment.Topics)
			require.Nil(t, heartbeat(two, joined.MemberEpoch, nil).Assignment, "an unchanged assignment is not repeated")
			commit := kmsg.NewPtrOffsetCommitRequest()
			commit.Group, commit.MemberID, commit.Generation = "g", "member", next.MemberEpoch
			commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "payments", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}
			resp, err := commit.RequestWith(ctx, two)
			require.NoError(t, err)
			require.Zero(t, resp.Topics[0].Partitions[0].ErrorCode)

			require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "orders-b"}))
			require.Eventually(t, func() bool {
				a := heartbeat(two, next.MemberEpoch, nil)
				require.Zero(t, a.ErrorCode)
				next.MemberEpoch = a.MemberEpoch
				return a.Assignment != nil && len(a.Assignment.Topics) == 3
			}, 10*time.Second, 10*time.Millisecond, "the new listener knows the pattern")

			require.Equal(t, kerr.UnknownMemberID.Code, heartbeat(two, next.MemberEpoch, func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberID = "other" }).ErrorCode)
			left := heartbeat(two, -1, nil)
			require.Zero(t, left.ErrorCode)
			require.Empty(t, groupMembers(ctx, t, cluster.Client()))
		})
	}
}

// A client with group.protocol=consumer keeps reading when the process with its listener and
// coordinator dies, and is never told that it has lost its partitions.
func TestConsumerKeepsPartitionsWhenCoordinatorDies(t *testing.T) {
	for name, opts := range map[string][]kgo.Opt{"static": {kgo.InstanceID("i")}, "dynamic": nil} {
		t.Run(name, func(t *testing.T) {
			cluster := samsatest.Start(t, 3)
			require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6, Replicas: 3}))
			ctx, peers, lost := contextWithTimeout(t, 60*time.Second), startListenersAndGetAddrs(t, cluster), make(chan map[string][]int32, 100)
			position := samsa.Position{Topic: "a"}
			require.NoError(t, cluster.Client().Group("g").Commit(ctx, position)) // creates the coordinator before the client looks for it
			onLost := func(_ context.Context, _ *kgo.Client, ps map[string][]int32) { lost <- ps }
			cl := newKafkaClient(t, peers[1], append(opts, kgo.SeedBrokers(peers[1], peers[2], peers[3]), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"),
				kgo.ServerSideBalancer(), kgo.HeartbeatInterval(100*time.Millisecond), kgo.MetadataMinAge(50*time.Millisecond), kgo.OnPartitionsLost(onLost), kgo.OnPartitionsRevoked(onLost))...)
			read := 0
			readAll := func(n int) {
				for read < n {
					fs := cl.PollFetches(ctx)
					require.NoError(t, fs.Err0())
					read += fs.NumRecords()
				}
			}
			other := newKafkaClient(t, peers[1], kgo.SeedBrokers(peers[1], peers[2], peers[3]))
			produceNumberedRecords(t, other, "a", 0, 60)
			readAll(60)
			before := groupMembers(ctx, t, cluster.Client())[0]
			require.Equal(t, "127.0.0.1", before.Host)
			at := kadm.NewClient(other).FindGroupCoordinators(ctx, "g")
			require.NoError(t, at.Error())
			require.NoError(t, cluster.Kill(samsa.BrokerID(at["g"].NodeID)))
			produceNumberedRecords(t, other, "a", 60, 120)
			readAll(120)
			require.Eventually(t, func() bool { // a host is shown once heartbeats reach another listener
				g, err := kadm.NewClient(other).DescribeConsumerGroups(ctx, "g")
				return err == nil && len(g["g"].Members) == 1 && g["g"].Members[0].ClientHost != ""
			}, 20*time.Second, 10*time.Millisecond)
			require.Eventually(t, func() bool { // and the new coordinator
				info, err := cluster.Client().Group("g").Info(ctx)
				return err == nil && len(info.Members) == 1 && info.Members[0].Host != ""
			}, 20*time.Second, 10*time.Millisecond)
			require.Equal(t, []samsa.MemberInfo{before}, groupMembers(ctx, t, cluster.Client()))
			require.Empty(t, lost)
		})
	}
}

// The consumers of a closed listener fail over to another one. Their old members stay in the group
// until then, so no partition changes its owner without the client knowing.
func TestConsumersFailOverFromClosedListener(t *testing.T) {
	for name, protocol := range groupProtocols {
		t.Run(name, func(t *testing.T) {
			cluster := samsatest.Start(t, 3)
			ctx := contextWithTimeout(t, 30*time.Second)
			require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a", Partitions: 3, Replicas: 3}))
			require.NoError(t, cluster.Client().Group("g").Commit(ctx, samsa.Position{Topic: "a"}))
			peers, listeners := startListenerPerBroker(t, cluster)
			lost := make(chan map[string][]int32, 100)
			cl := newKafkaClient(t, peers[1], kgo.SeedBrokers(peers[1], peers[2], peers[3]), kgo.ConsumeTopics("a"), kgo.ConsumerGroup("g"), protocol,
				kgo.HeartbeatInterval(100*time.Millisecond), kgo.MetadataMinAge(50*time.Millisecond),
				kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, ps map[string][]int32) { lost <- ps }))
			read := 0
			produceAndRead := func() {
				produceNumberedRecords(t, cl, "a", 0, 100)
				for end := read + 100; read < end; {
					fs := cl.PollFetches(ctx)
					require.NoError(t, fs.Err0())
					read += fs.NumRecords()
				}
			}
			produceAndRead()
			at := kadm.NewClient(cl).FindGroupCoordinators(ctx, "g")
			require.NoError(t, at.Error())
			require.NoError(t, listeners[samsa.BrokerID(at["g"].NodeID)].Close())
			require.Len(t, groupMembers(ctx, t, cluster.Client()), 1)
			produceAndRead()
			require.Eventually(t, func() bool { // a host is shown once another listener serves the client
				g, err := kadm.NewClient(newKafkaClient(t, peers[1], kgo.SeedBrokers(peers[2], peers[3]))).DescribeGroups(ctx, "g")
				return err == nil && len(g["g"].Members) == 1 && g["g"].Members[0].ClientHost != ""
			}, 10*time.Second, 20*time.Millisecond)
			produceAndRead()
			require.Empty(t, lost)
		})
	}
}
