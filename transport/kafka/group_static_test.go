package kafka_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// newStaticConsumer returns a consumer with an instance ID. It sends the number of partitions that it
// gains, or the negated number that it loses, to changes.
func newStaticConsumer(t *testing.T, addr, instance string, changes chan<- int, opts ...kgo.Opt) *kgo.Client {
	report := func(sign int) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, ps map[string][]int32) {
			if len(ps["a"]) > 0 {
				changes <- sign * len(ps["a"])
			}
		}
	}
	return newKafkaClient(t, addr, append([]kgo.Opt{
		kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"), kgo.InstanceID(instance), kgo.HeartbeatInterval(50 * time.Millisecond), kgo.SessionTimeout(20 * time.Second),
		kgo.OnPartitionsAssigned(report(1)), kgo.OnPartitionsRevoked(report(-1)), kgo.OnPartitionsLost(report(-1)),
	}, opts...)...)
}

// awaitAssignedPartitionCount waits until the changes that it receives add up to n.
func awaitAssignedPartitionCount(t *testing.T, changes <-chan int, n int) {
	t.Helper()
	for held := 0; held != n || len(changes) > 0; {
		select {
		case more := <-changes:
			held += more
		case <-time.After(20 * time.Second):
			t.Fatalf("the client has %d partitions, not %d", held, n)
		}
	}
}

// A static member that restarts within its session timeout gets its partitions back, and the other
// member sees no rebalance.
func TestRestartedStaticMemberKeepsPartitions(t *testing.T) {
	for name, protocol := range groupProtocols {
		t.Run(name, func(t *testing.T) {
			cluster := kafkatest.Start(t, 1)
			require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6}))
			ctx, own, others := contextWithTimeout(t, 30*time.Second), make(chan int, 100), make(chan int, 100)
			first := newStaticConsumer(t, cluster.Addr(), "i", own, protocol)
			second := newStaticConsumer(t, cluster.Addr(), "j", others, protocol)
			require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
			awaitAssignedPartitionCount(t, own, 3)
			awaitAssignedPartitionCount(t, others, 3)
			held := func(instance string) []samsa.TopicPartition {
				for _, m := range groupMembers(ctx, t, cluster.Client()) {
					if m.InstanceID == instance {
						return m.Assigned
					}
				}
				return nil
			}
			mine := held("i")
			require.Len(t, mine, 3)
			epoch := func() int32 {
				_, epoch := first.GroupMetadata()
				return epoch
			}
			require.Eventually(t, func() bool { // the member that has revoked partitions learns its new epoch later
				_, other := second.GroupMetadata()
				return epoch() == other
			}, 20*time.Second, 10*time.Millisecond)
			before := epoch()
			for range 3 {
				first.Close()
				awaitAssignedPartitionCount(t, own, -3)
				start := time.Now()
				first = newStaticConsumer(t, cluster.Addr(), "i", own, protocol)
				awaitAssignedPartitionCount(t, own, 3)
				t.Log("partitions are back after", time.Since(start))
				require.Equal(t, mine, held("i"))
				require.Equal(t, before, epoch())
				require.Empty(t, others)
			}
		})
	}
}

// An instance may reappear at another listener. If its previous client is still running, that
// client is fenced.
func TestStaticMemberAtAnotherListenerFencesPredecessor(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6}))
	ctx, changes, later := contextWithTimeout(t, 30*time.Second), make(chan int, 100), make(chan int, 100)
	one, two := startListener(t, cluster, kafka.Config{}), startListener(t, cluster, kafka.Config{})
	first, failed := newStaticConsumer(t, one.Addr(), "i", changes), make(chan error, 1)
	go func() {
		for {
			if err := first.PollFetches(ctx).Err(); err != nil {
				failed <- err
				return
			}
		}
	}()
	awaitAssignedPartitionCount(t, changes, 6)
	newStaticConsumer(t, two.Addr(), "i", later)
	awaitAssignedPartitionCount(t, later, 6)
	require.ErrorIs(t, <-failed, kerr.FencedInstanceID)
	require.Len(t, groupMembers(ctx, t, cluster.Client()), 1)
}

// With the consumer protocol, a second client with the same instance ID is rejected until the first
// one leaves.
func TestConsumerProtocolRejectsUnreleasedInstanceID(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	cl := newKafkaClient(t, cluster.Addr())
	heartbeat := func(id string, epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Group, r.MemberID, r.MemberEpoch, r.InstanceID, r.SubscribedTopicNames = "g", id, epoch, new("i"), []string{"a"}
		r.RebalanceTimeoutMillis, r.Topics = 10_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		a, err := r.RequestWith(contextWithTimeout(t, 10*time.Second), cl)
		require.NoError(t, err)
		return a
	}
	first := heartbeat("one", 0)
	require.Zero(t, first.ErrorCode)
	require.Equal(t, kerr.UnreleasedInstanceID.Code, heartbeat("two", 0).ErrorCode)
	left := heartbeat("one", -2)
	require.Zero(t, left.ErrorCode)
	require.EqualValues(t, -2, left.MemberEpoch)
	next := heartbeat("two", 0)
	require.Zero(t, next.ErrorCode)
	require.Equal(t, first.MemberEpoch, next.MemberEpoch, "the group does not rebalance")
	require.Len(t, next.Assignment.Topics, 1)
	require.Equal(t, kerr.FencedInstanceID.Code, heartbeat("one", first.MemberEpoch).ErrorCode)
}

func TestLeaveGroupRemovesMemberByInstanceID(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6}))
	ctx, changes, others := contextWithTimeout(t, 30*time.Second), make(chan int, 100), make(chan int, 100)
	first := newStaticConsumer(t, cluster.Addr(), "i", changes)
	newStaticConsumer(t, cluster.Addr(), "j", others)
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
	first.Close()
	adm := kadm.NewClient(newKafkaClient(t, cluster.Addr()))
	left, err := adm.LeaveGroup(ctx, kadm.LeaveGroup("g").InstanceIDs("i", "none"))
	require.NoError(t, err)
	require.NoError(t, left["i"].Err)
	require.ErrorIs(t, left["none"].Err, kerr.UnknownMemberID)
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 1))
}

// When a process dies, the static members of its listener fail over to another one and keep their
// partitions.
func TestStaticMembersKeepPartitionsDuringFailover(t *testing.T) {
	cluster := samsatest.Start(t, 3)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6, Replicas: 3}))
	ctx, peers := contextWithTimeout(t, 60*time.Second), startListenersAndGetAddrs(t, cluster)
	position := samsa.Position{Topic: "a"}
	require.NoError(t, cluster.Client().Group("g").Commit(ctx, position)) // creates the coordinator before the clients look for it
	produceNumberedRecords(t, newKafkaClient(t, peers[1]), "a", 0, 60)
	var clients []chan int
	var readers []*kgo.Client
	for _, instance := range []string{"i", "j"} {
		changes := make(chan int, 100)
		cl := newStaticConsumer(t, peers[1], instance, changes, kgo.SeedBrokers(peers[1], peers[2], peers[3]), kgo.MetadataMinAge(50*time.Millisecond))
		clients, readers = append(clients, changes), append(readers, cl)
	}
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
	for i, changes := range clients {
		awaitAssignedPartitionCount(t, changes, 3)
		require.NotEmpty(t, readers[i].PollFetches(ctx).Records(), "a client that is still connecting would rejoin")
	}
	before := groupMembers(ctx, t, cluster.Client())
	at := kadm.NewClient(newKafkaClient(t, peers[1])).FindGroupCoordinators(ctx, "g")
	require.NoError(t, at.Error())
	require.NoError(t, cluster.Kill(samsa.BrokerID(at["g"].NodeID)))
	for _, cl := range readers {
		require.Eventually(t, func() bool { return cl.CommitRecords(ctx, &kgo.Record{Topic: "a", LeaderEpoch: -1}) == nil }, 20*time.Second, 5*time.Millisecond)
	}
	require.Equal(t, before, groupMembers(ctx, t, cluster.Client()))
	for _, changes := range clients {
		require.Empty(t, changes)
	}
}

func TestKafkaClientCannotTakeInstanceIDOfSamsaConsumer(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6}))
	ctx := contextWithTimeout(t, 30*time.Second)
	own, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"a"}, InstanceID: "i"})
	require.NoError(t, err)
	defer own.Close()
	go func() {
		for _, err := range own.Records(ctx) {
			if err != nil && !errors.Is(err, samsa.ErrClosed) {
				t.Error(err)
			}
		}
	}()
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 1))
	first := newStaticConsumer(t, cluster.Addr(), "i", make(chan int, 100))
	require.ErrorIs(t, first.PollFetches(ctx).Err(), kerr.FencedInstanceID)
	require.Len(t, groupMembers(ctx, t, cluster.Client())[0].Assigned, 6)
	require.NoError(t, own.Close())
	changes := make(chan int, 100)
	newStaticConsumer(t, cluster.Addr(), "i", changes)
	awaitAssignedPartitionCount(t, changes, 6)
}

func TestDuplicateInstanceIDFencesFirstClient(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	ctx, failed := contextWithTimeout(t, 20*time.Second), make(chan error, 1)
	first := newKafkaClient(t, cluster.Addr(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"), kgo.InstanceID("i"), kgo.HeartbeatInterval(100*time.Millisecond),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) {}))
	go func() {
		for {
			if err := first.PollFetches(ctx).Err(); err != nil {
				failed <- err
				return
			}
		}
	}()
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 1))
	newKafkaClient(t, cluster.Addr(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"), kgo.InstanceID("i"))
	require.ErrorIs(t, <-failed, kerr.FencedInstanceID)
}
