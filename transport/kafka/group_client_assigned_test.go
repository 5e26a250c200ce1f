package kafka_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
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

// greedy is an assignor that only its clients have. The last member, by what members say of themselves, gets all partitions.
type greedy struct {
	says  string
	plans *atomic.Int32
}

func (greedy) ProtocolName() string { return "greedy" }
func (greedy) IsCooperative() bool  { return false }
func (g greedy) JoinGroupMetadata(topics []string, _ map[string][]int32, _ int32) []byte {
	m := kmsg.NewConsumerMemberMetadata()
	m.Topics, m.UserData = topics, []byte(g.says)
	return m.AppendTo(nil)
}
func (greedy) ParseSyncAssignment(b []byte) (map[string][]int32, error) {
	return kgo.ParseConsumerSyncAssignment(b)
}
func (g greedy) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	b, err := kgo.NewConsumerBalancer(g, members)
	return b, b.MemberTopics(), err
}
func (g greedy) Balance(b *kgo.ConsumerBalancer, topics map[string]int32) kgo.IntoSyncAssignment {
	g.plans.Add(1)
	var last, id string
	b.EachMember(func(m *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		if says := string(meta.UserData); says > last {
			last, id = says, m.MemberID
		}
	})
	plan := b.NewPlan()
	for topic, n := range topics {
		for p := range n {
			plan.AddPartition(&kmsg.JoinGroupResponseMember{MemberID: id}, topic, p)
		}
	}
	return plan
}

// If the cluster has no assignor of the client's, one of the clients assigns, and learns what the others say.
func TestClientsAssign(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	ctx, all := within(t, 40*time.Second), newTally()
	ctx, stop := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	var plans atomic.Int32
	reader := func(says string) *kgo.Client {
		cl := member(t, cluster, "a", kgo.Balancers(greedy{says, &plans}))
		readers.Go(func() { consume(ctx, cl, says, all) })
		return cl
	}
	admin := dial(t, cluster.Addr())
	create(t, admin, "a", 4)
	reader("m")
	last := reader("z")
	reader("b")
	settled := func(n int) func() bool {
		return func() bool {
			g, err := kadm.NewClient(admin).DescribeGroups(ctx, "g")
			return err == nil && g["g"].State == "Stable" && len(g["g"].Members) == n && g["g"].Protocol == "greedy"
		}
	}
	require.Eventually(t, settled(3), 10*time.Second, 10*time.Millisecond)
	require.Positive(t, plans.Load())
	send(t, admin, "a", 0, 1000)
	require.Eventually(t, func() bool { return all.distinct() == 1000 }, 10*time.Second, 5*time.Millisecond)
	all.mu.Lock()
	require.Equal(t, map[string]int{"z": 1000}, all.by)
	all.mu.Unlock()

	last.CloseAllowingRebalance() // commits, and leaves
	require.Eventually(t, settled(2), 10*time.Second, 10*time.Millisecond)
	send(t, admin, "a", 1000, 2000)
	require.Eventually(t, func() bool { return all.distinct() == 2000 }, 10*time.Second, 5*time.Millisecond)
	all.mu.Lock()
	require.Equal(t, map[string]int{"z": 1000, "m": 1000}, all.by)
	all.mu.Unlock()

	lag, err := kadm.NewClient(admin).Lag(ctx, "g")
	require.NoError(t, err)
	require.Len(t, lag["g"].Members, 2)
}

// joiner asks to join a group as a client of Kafka Connect does, whose words the listener does not understand.
func joiner(name, member, says string) *kmsg.JoinGroupRequest {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Group, r.MemberID, r.ProtocolType, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = name, member, "connect", 2000, 5000
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name, p.Metadata = "sessioned", []byte(says)
	r.Protocols = append(r.Protocols, p)
	return r
}

// Kafka's own rules for a member that must get an id first, that knows no common protocol, and that is late.
func TestLedGroupRefuses(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	cl, ctx := dial(t, cluster.Addr()), within(t, 20*time.Second)
	first, err := joiner("workers", "", "one").RequestWith(ctx, cl)
	require.NoError(t, err)
	require.ErrorIs(t, kerr.ErrorForCode(first.ErrorCode), kerr.MemberIDRequired)
	one, err := joiner("workers", first.MemberID, "one").RequestWith(ctx, cl)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(one.ErrorCode))
	require.Equal(t, one.MemberID, one.LeaderID)
	require.Equal(t, []byte("one"), one.Members[0].ProtocolMetadata)

	for name, r := range map[string]*kmsg.JoinGroupRequest{"type": joiner("workers", "", "x"), "name": joiner("workers", "", "x")} {
		if r.ProtocolType = "connect"; name == "type" {
			r.ProtocolType = "other"
		}
		r.Protocols[0].Name = "eager"
		r.InstanceID = &name // such a client needs no id first
		got, err := r.RequestWith(ctx, cl)
		require.NoError(t, err)
		require.ErrorIs(t, kerr.ErrorForCode(got.ErrorCode), kerr.InconsistentGroupProtocol, name)
	}
	late := kmsg.NewPtrSyncGroupRequest()
	late.Group, late.MemberID, late.Generation = "workers", one.MemberID, one.Generation-1
	got, err := late.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.ErrorIs(t, kerr.ErrorForCode(got.ErrorCode), kerr.IllegalGeneration)

	all, err := kadm.NewClient(cl).ListGroups(ctx)
	require.NoError(t, err)
	require.Equal(t, "connect", all["workers"].ProtocolType)
	require.Eventually(t, func() bool { // the member is silent, and its session ends
		in, err := cluster.Client().Group("workers").Info(ctx)
		return err == nil && len(in.Members) == 0
	}, 10*time.Second, 20*time.Millisecond)
}

// A group has one kind of members at a time: either the coordinator assigns, or a client does.
func TestLedGroupStandsAlone(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	cl, ctx := dial(t, cluster.Addr()), within(t, 20*time.Second)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a", Partitions: 2}))
	reader := dial(t, cluster.Addr(), kgo.ConsumerGroup("shop"), kgo.ConsumeTopics("a"))
	send(t, cl, "a", 0, 1)
	require.NoError(t, reader.PollFetches(ctx).Err())
	got, err := joiner("shop", "", "one").RequestWith(ctx, cl)
	require.NoError(t, err)
	require.ErrorIs(t, kerr.ErrorForCode(got.ErrorCode), kerr.InconsistentGroupProtocol)

	r := joiner("workers", "", "one")
	r.InstanceID = new(string)
	*r.InstanceID = "i"
	got, err = r.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(got.ErrorCode))
	r.ProtocolType, r.Protocols[0].Name = "consumer", "range"
	got, err = r.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.ErrorIs(t, kerr.ErrorForCode(got.ErrorCode), kerr.InconsistentGroupProtocol)

	// A client that also knows the assignor of the others may join them.
	r.Group, r.Protocols[0].Name = "mine", "mine"
	got, err = r.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(got.ErrorCode))
	r.MemberID = got.MemberID
	other := joiner("mine", "", "two")
	other.ProtocolType, other.InstanceID = "consumer", kadm.StringPtr("j")
	other.Protocols = append([]kmsg.JoinGroupRequestProtocol{{Name: "range"}}, r.Protocols...)
	joined, second := make(chan *kmsg.JoinGroupResponse, 1), dial(t, cluster.Addr())
	go func() {
		got, _ := other.RequestWith(ctx, second)
		joined <- got
	}()
	for got = nil; got == nil; {
		select {
		case got = <-joined:
		default:
			_, err = r.RequestWith(ctx, cl) // the first client joins again
			require.NoError(t, err)
		}
	}
	require.NoError(t, kerr.ErrorForCode(got.ErrorCode))
	require.Equal(t, "mine", *got.Protocol)
}

// Samsa's consumers ask the coordinator alone, so it lets them into a group in which a client assigns. Then that group ends, because
// two owners would read each partition.
func TestLedGroupGivesUp(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	cl, ctx := dial(t, cluster.Addr()), within(t, 30*time.Second)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a"}))
	r, instance := joiner("workers", "", "one"), "i"
	r.InstanceID, r.SessionTimeoutMillis = &instance, 60_000
	join := func() error {
		got, err := r.RequestWith(ctx, cl)
		require.NoError(t, err)
		return kerr.ErrorForCode(got.ErrorCode)
	}
	require.NoError(t, join())

	own, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"a"}})
	require.NoError(t, err)
	defer own.Close()
	send(t, cl, "a", 0, 1)
	for _, err := range own.Records(ctx) {
		require.NoError(t, err)
		require.Eventually(t, func() bool { return errors.Is(join(), kerr.InconsistentGroupProtocol) }, 10*time.Second, 20*time.Millisecond)
		break
	}
}

// If the listener ends at which a client assigns, or its broker dies, the clients go on at another one. They read what was not
// committed, and nothing is skipped.
func TestLedGroupMoves(t *testing.T) {
	for name, end := range map[string]func(*samsatest.Cluster, *kafka.Listener, samsa.BrokerID) error{
		"closed": func(_ *samsatest.Cluster, l *kafka.Listener, _ samsa.BrokerID) error { return l.Close() },
		"killed": func(c *samsatest.Cluster, _ *kafka.Listener, id samsa.BrokerID) error { return c.Kill(id) },
	} {
		t.Run(name, func(t *testing.T) {
			cluster := samsatest.Start(t, 3)
			ctx, all := within(t, 50*time.Second), newTally()
			peers, listeners := serveEach(t, cluster)
			seeds := []string{peers[1], peers[2], peers[3]}
			admin := dial(t, peers[1], kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(50*time.Millisecond))
			create(t, admin, "a", 4)
			ctx, stop := context.WithCancel(ctx)
			var readers sync.WaitGroup
			defer readers.Wait()
			defer stop()
			var plans atomic.Int32
			for i, says := range []string{"b", "z", "m"} {
				cl := dial(t, seeds[i], kgo.SeedBrokers(seeds[i:]...), kgo.SeedBrokers(seeds...), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"), kgo.Balancers(greedy{says, &plans}),
					kgo.HeartbeatInterval(100*time.Millisecond), kgo.SessionTimeout(3*time.Second), kgo.AutoCommitInterval(100*time.Millisecond),
					kgo.BlockRebalanceOnPoll(), kgo.MetadataMinAge(50*time.Millisecond))
				readers.Go(func() { consume(ctx, cl, says, all) })
			}
			settled := func() bool {
				g, err := kadm.NewClient(admin).DescribeGroups(ctx, "g")
				return err == nil && g["g"].State == "Stable" && len(g["g"].Members) == 3
			}
			require.Eventually(t, settled, 15*time.Second, 20*time.Millisecond)
			send(t, admin, "a", 0, 1000)
			require.Eventually(t, func() bool { return all.distinct() == 1000 }, 15*time.Second, 5*time.Millisecond)

			at := kadm.NewClient(admin).FindGroupCoordinators(ctx, "g")
			require.NoError(t, at.Error())
			id := samsa.BrokerID(at["g"].NodeID)
			begun := time.Now()
			require.NoError(t, end(cluster, listeners[id], id))
			send(t, admin, "a", 1000, 2000)
			require.Eventually(t, func() bool { return all.distinct() == 2000 }, 20*time.Second, 5*time.Millisecond)
			t.Log("read after", time.Since(begun))
			require.Eventually(t, settled, 15*time.Second, 20*time.Millisecond)
			t.Log("settled after", time.Since(begun), "plans", plans.Load())
		})
	}
}
