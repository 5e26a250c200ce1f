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

// static returns a client with an instance id. It reports how many partitions it gets, and gives up.
func static(t *testing.T, addr, instance string, gets chan<- int, opts ...kgo.Opt) *kgo.Client {
	tell := func(sign int) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, ps map[string][]int32) {
			if len(ps["a"]) > 0 {
				gets <- sign * len(ps["a"])
			}
		}
	}
	return dial(t, addr, append([]kgo.Opt{
		kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"), kgo.InstanceID(instance), kgo.HeartbeatInterval(50 * time.Millisecond), kgo.SessionTimeout(20 * time.Second),
		kgo.OnPartitionsAssigned(tell(1)), kgo.OnPartitionsRevoked(tell(-1)), kgo.OnPartitionsLost(tell(-1)),
	}, opts...)...)
}

// has waits until a client has n partitions.
func has(t *testing.T, gets <-chan int, n int) {
	t.Helper()
	for held := 0; held != n || len(gets) > 0; {
		select {
		case more := <-gets:
			held += more
		case <-time.After(20 * time.Second):
			t.Fatalf("the client has %d partitions, not %d", held, n)
		}
	}
}

var protocols = map[string]kgo.Opt{
	"cooperative": kgo.Balancers(kgo.CooperativeStickyBalancer()), "eager": kgo.Balancers(kgo.RangeBalancer()), "KIP-848": kgo.ServerSideBalancer(),
}

// A client that restarts within its session gets its partitions back, and the other member notices nothing.
func TestRestartOfAnInstance(t *testing.T) {
	for name, protocol := range protocols {
		t.Run(name, func(t *testing.T) {
			cluster := kafkatest.Start(t, 1)
			require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6}))
			ctx, own, others := within(t, 30*time.Second), make(chan int, 100), make(chan int, 100)
			first := static(t, cluster.Addr(), "i", own, protocol)
			static(t, cluster.Addr(), "j", others, protocol)
			require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
			has(t, own, 3)
			has(t, others, 3)
			held := func(instance string) []samsa.TopicPartition {
				for _, m := range members(ctx, t, cluster.Client()) {
					if m.InstanceID == instance {
						return m.Assigned
					}
				}
				return nil
			}
			mine := held("i")
			require.Len(t, mine, 3)
			adm := kadm.NewClient(dial(t, cluster.Addr()))
			epoch := func() int32 {
				g, err := adm.DescribeConsumerGroups(ctx, "g")
				require.NoError(t, err)
				return g["g"].Epoch
			}
			before := epoch()
			for range 3 {
				first.Close()
				has(t, own, -3)
				begun := time.Now()
				first = static(t, cluster.Addr(), "i", own, protocol)
				has(t, own, 3)
				t.Log("partitions are back after", time.Since(begun))
				require.Equal(t, mine, held("i"))
				require.Equal(t, before, epoch())
				require.Empty(t, others)
			}
		})
	}
}

func members(ctx context.Context, t *testing.T, client *samsa.Client) []samsa.MemberInfo {
	t.Helper()
	info, err := client.Group("g").Info(ctx)
	require.NoError(t, err)
	return info.Members
}

// An instance may come back at another listener. If the last client is still at work, it learns that it must end.
func TestInstanceAtAnotherListener(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6}))
	ctx, gets, later := within(t, 30*time.Second), make(chan int, 100), make(chan int, 100)
	one, two := listen(t, cluster, kafka.Config{}), listen(t, cluster, kafka.Config{})
	first, failed := static(t, one.Addr(), "i", gets), make(chan error, 1)
	go func() {
		for {
			if err := first.PollFetches(ctx).Err(); err != nil {
				failed <- err
				return
			}
		}
	}()
	has(t, gets, 6)
	static(t, two.Addr(), "i", later)
	has(t, later, 6)
	require.ErrorIs(t, <-failed, kerr.FencedInstanceID)
	require.Len(t, members(ctx, t, cluster.Client()), 1)
}

// In the new protocol, a second client of an instance must wait until the first one leaves.
func TestInstanceInUse(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	cl := dial(t, cluster.Addr())
	beat := func(id string, epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Group, r.MemberID, r.MemberEpoch, r.InstanceID, r.SubscribedTopicNames = "g", id, epoch, kmsg.StringPtr("i"), []string{"a"}
		r.RebalanceTimeoutMillis, r.Topics = 10_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		a, err := r.RequestWith(within(t, 10*time.Second), cl)
		require.NoError(t, err)
		return a
	}
	first := beat("one", 0)
	require.Zero(t, first.ErrorCode)
	require.Equal(t, kerr.UnreleasedInstanceID.Code, beat("two", 0).ErrorCode)
	left := beat("one", -2)
	require.Zero(t, left.ErrorCode)
	require.EqualValues(t, -2, left.MemberEpoch)
	next := beat("two", 0)
	require.Zero(t, next.ErrorCode)
	require.Equal(t, first.MemberEpoch, next.MemberEpoch, "there is no new epoch of the group")
	require.Len(t, next.Assignment.Topics, 1)
	require.Equal(t, kerr.FencedInstanceID.Code, beat("one", first.MemberEpoch).ErrorCode)
}

// An operator removes a member by its instance, for good.
func TestRemoveInstance(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6}))
	ctx, gets, others := within(t, 30*time.Second), make(chan int, 100), make(chan int, 100)
	first := static(t, cluster.Addr(), "i", gets)
	static(t, cluster.Addr(), "j", others)
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
	first.Close()
	adm := kadm.NewClient(dial(t, cluster.Addr()))
	left, err := adm.LeaveGroup(ctx, kadm.LeaveGroup("g").InstanceIDs("i", "none"))
	require.NoError(t, err)
	require.NoError(t, left["i"].Err)
	require.ErrorIs(t, left["none"].Err, kerr.UnknownMemberID)
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 1))
}

// If a process dies, the static members of its listener go to another one. Each keeps its partitions.
func TestInstancesOutliveTheirListener(t *testing.T) {
	cluster := samsatest.Start(t, 3)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6, Replicas: 3}))
	ctx, peers := within(t, 60*time.Second), serveAll(t, cluster)
	place := samsa.Position{TopicPartition: samsa.TopicPartition{Topic: "a"}}
	require.NoError(t, cluster.Client().Group("g").Commit(ctx, place)) // so the group has a coordinator before its clients ask
	send(t, dial(t, peers[1]), "a", 0, 60)
	var clients []chan int
	var readers []*kgo.Client
	for _, instance := range []string{"i", "j"} {
		gets := make(chan int, 100)
		cl := static(t, peers[1], instance, gets, kgo.SeedBrokers(peers[1], peers[2], peers[3]), kgo.MetadataMinAge(50*time.Millisecond))
		clients, readers = append(clients, gets), append(readers, cl)
	}
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
	for i, gets := range clients {
		has(t, gets, 3)
		require.NotEmpty(t, readers[i].PollFetches(ctx).Records(), "a client that is still connecting would begin again")
	}
	before := members(ctx, t, cluster.Client())
	at := kadm.NewClient(dial(t, peers[1])).FindGroupCoordinators(ctx, "g")
	require.NoError(t, at.Error())
	require.NoError(t, cluster.Kill(samsa.BrokerID(at["g"].NodeID)))
	for _, was := range before {
		require.Eventually(t, func() bool {
			for _, m := range members(ctx, t, cluster.Client()) {
				if m.InstanceID == was.InstanceID {
					require.Equal(t, was.Assigned, m.Assigned)
					return !m.Away && m.ID != was.ID
				}
			}
			t.Errorf("instance %s has lost its place", was.InstanceID)
			return false
		}, 20*time.Second, 5*time.Millisecond)
	}
	for _, gets := range clients {
		require.Empty(t, gets)
	}
}

// A consumer of Samsa's that is at work keeps its instance.
func TestInstanceOfASamsaConsumer(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 6}))
	ctx := within(t, 30*time.Second)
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
	first := static(t, cluster.Addr(), "i", make(chan int, 100))
	require.ErrorIs(t, first.PollFetches(ctx).Err(), kerr.FencedInstanceID)
	require.Len(t, members(ctx, t, cluster.Client())[0].Assigned, 6)
	require.NoError(t, own.Close())
	gets := make(chan int, 100)
	static(t, cluster.Addr(), "i", gets)
	has(t, gets, 6)
}
