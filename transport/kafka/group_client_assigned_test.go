package kafka_test

import (
	"context"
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

// greedyBalancer is a custom assignor that the coordinator does not have. It gives all partitions
// to the member with the greatest user data.
type greedyBalancer struct {
	userData     string
	balanceCalls *atomic.Int32
}

func (greedyBalancer) ProtocolName() string { return "greedy" }
func (greedyBalancer) IsCooperative() bool  { return false }
func (g greedyBalancer) JoinGroupMetadata(topics []string, _ map[string][]int32, _ int32) []byte {
	m := kmsg.NewConsumerMemberMetadata()
	m.Topics, m.UserData = topics, []byte(g.userData)
	return m.AppendTo(nil)
}
func (greedyBalancer) ParseSyncAssignment(b []byte) (map[string][]int32, error) {
	return kgo.ParseConsumerSyncAssignment(b)
}
func (g greedyBalancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	b, err := kgo.NewConsumerBalancer(g, members)
	return b, b.MemberTopics(), err
}
func (g greedyBalancer) Balance(b *kgo.ConsumerBalancer, topics map[string]int32) kgo.IntoSyncAssignment {
	g.balanceCalls.Add(1)
	var last, id string
	b.EachMember(func(m *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		if userData := string(meta.UserData); userData > last {
			last, id = userData, m.MemberID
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

// If the coordinator has none of the clients' assignors, one client assigns, based on the metadata
// of all members.
func TestGroupLeaderRunsCustomClientSideAssignor(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	ctx, all := contextWithTimeout(t, 40*time.Second), newReadCounter()
	ctx, stop := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	var plans atomic.Int32
	reader := func(userData string) *kgo.Client {
		cl := newGroupConsumer(t, cluster, "a", kgo.Balancers(greedyBalancer{userData, &plans}))
		readers.Go(func() { consumeAndCount(ctx, cl, userData, all) })
		return cl
	}
	admin := newKafkaClient(t, cluster.Addr())
	createReplicatedTopic(t, admin, "a", 4)
	reader("m")
	last := reader("z")
	reader("b")
	stable := func(n int) func() bool {
		return func() bool {
			g, err := kadm.NewClient(admin).DescribeGroups(ctx, "g")
			return err == nil && g["g"].State == "Stable" && len(g["g"].Members) == n && g["g"].Protocol == "greedy"
		}
	}
	require.Eventually(t, stable(3), 10*time.Second, 10*time.Millisecond)
	require.Positive(t, plans.Load())
	produceNumberedRecords(t, admin, "a", 0, 1000)
	require.Eventually(t, func() bool { return all.distinctKeys() == 1000 }, 10*time.Second, 5*time.Millisecond)
	all.mu.Lock()
	require.Equal(t, map[string]int{"z": 1000}, all.readsByConsumer)
	all.mu.Unlock()

	last.CloseAllowingRebalance() // commits and leaves
	require.Eventually(t, stable(2), 10*time.Second, 10*time.Millisecond)
	produceNumberedRecords(t, admin, "a", 1000, 2000)
	require.Eventually(t, func() bool { return all.distinctKeys() == 2000 }, 10*time.Second, 5*time.Millisecond)
	all.mu.Lock()
	require.Equal(t, map[string]int{"z": 1000, "m": 1000}, all.readsByConsumer)
	all.mu.Unlock()

	lag, err := kadm.NewClient(admin).Lag(ctx, "g")
	require.NoError(t, err)
	require.Len(t, lag["g"].Members, 2)
}

// kafkaConnectJoinRequest returns a JoinGroup request like that of a Kafka Connect worker, whose
// metadata is opaque to the listener.
func kafkaConnectJoinRequest(name, member, metadata string) *kmsg.JoinGroupRequest {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Group, r.MemberID, r.ProtocolType, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = name, member, "connect", 2000, 5000
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name, p.Metadata = "sessioned", []byte(metadata)
	r.Protocols = append(r.Protocols, p)
	return r
}

// A client-assigned group follows Kafka's rules for a member without an ID, one without a common
// protocol, and one with a stale generation.
func TestGroupWithClientSideAssignorRejectsInvalidRequests(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	cl, ctx := newKafkaClient(t, cluster.Addr()), contextWithTimeout(t, 20*time.Second)
	first, err := kafkaConnectJoinRequest("workers", "", "one").RequestWith(ctx, cl)
	require.NoError(t, err)
	require.ErrorIs(t, kerr.ErrorForCode(first.ErrorCode), kerr.MemberIDRequired)
	one, err := kafkaConnectJoinRequest("workers", first.MemberID, "one").RequestWith(ctx, cl)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(one.ErrorCode))
	require.Equal(t, one.MemberID, one.LeaderID)
	require.Equal(t, []byte("one"), one.Members[0].ProtocolMetadata)

	for name, r := range map[string]*kmsg.JoinGroupRequest{"type": kafkaConnectJoinRequest("workers", "", "x"), "name": kafkaConnectJoinRequest("workers", "", "x")} {
		if r.ProtocolType = "connect"; name == "type" {
			r.ProtocolType = "other"
		}
		r.Protocols[0].Name = "eager"
		r.InstanceID = &name // a static member skips MEMBER_ID_REQUIRED
		got, err := r.RequestWith(ctx, cl)
		require.NoError(t, err)
		require.ErrorIs(t, kerr.ErrorForCode(got.ErrorCode), kerr.InconsistentGroupProtocol, name)
	}
	stale := kmsg.NewPtrSyncGroupRequest()
	stale.Group, stale.MemberID, stale.Generation = "workers", one.MemberID, one.Generation-1
	got, err := stale.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.ErrorIs(t, kerr.ErrorForCode(got.ErrorCode), kerr.IllegalGeneration)

	all, err := kadm.NewClient(cl).ListGroups(ctx)
	require.NoError(t, err)
	require.Equal(t, "connect", all["workers"].ProtocolType)
	require.Eventually(t, func() bool { // the member sends no heartbeats, so its session expires
		in, err := cluster.Client().Group("workers").Info(ctx)
		return err == nil && len(in.Members) == 0
	}, 10*time.Second, 20*time.Millisecond)
}

// The classic clients of a group need the same protocol type, and a protocol in common.
func TestClassicClientsNeedCommonProtocol(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	cl, ctx := newKafkaClient(t, cluster.Addr()), contextWithTimeout(t, 20*time.Second)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a", Partitions: 2}))
	reader := newKafkaClient(t, cluster.Addr(), kgo.ConsumerGroup("shop"), kgo.ConsumeTopics("a"))
	produceNumberedRecords(t, cl, "a", 0, 1)
	require.NoError(t, reader.PollFetches(ctx).Err())
	got, err := kafkaConnectJoinRequest("shop", "", "one").RequestWith(ctx, cl)
	require.NoError(t, err)
	require.ErrorIs(t, kerr.ErrorForCode(got.ErrorCode), kerr.InconsistentGroupProtocol)

	r := kafkaConnectJoinRequest("workers", "", "one")
	r.InstanceID = new(string)
	*r.InstanceID = "i"
	got, err = r.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(got.ErrorCode))
	r.ProtocolType, r.Protocols[0].Name = "consumer", "range"
	got, err = r.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.ErrorIs(t, kerr.ErrorForCode(got.ErrorCode), kerr.InconsistentGroupProtocol)

	// A client that prefers a built-in assignor may join if it also supports the group's custom
	// one.
	r.Group, r.Protocols[0].Name = "mine", "mine"
	got, err = r.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(got.ErrorCode))
	r.MemberID = got.MemberID
	other := kafkaConnectJoinRequest("mine", "", "two")
	other.ProtocolType, other.InstanceID = "consumer", new("j")
	other.Protocols = append([]kmsg.JoinGroupRequestProtocol{{Name: "range"}}, r.Protocols...)
	joined, second := make(chan *kmsg.JoinGroupResponse, 1), newKafkaClient(t, cluster.Addr())
	go func() {
		got, _ := other.RequestWith(ctx, second)
		joined <- got
	}()
	for got = nil; got == nil; {
		select {
		case got = <-joined:
		default:
			_, err = r.RequestWith(ctx, cl) // the first client rejoins
			require.NoError(t, err)
		}
	}
	require.NoError(t, kerr.ErrorForCode(got.ErrorCode))
	require.Equal(t, "mine", *got.Protocol)
}

// The coordinator cannot assign in place of Kafka Connect, so it refuses other consumers.
func TestGroupWithClientSideAssignorRefusesOtherConsumers(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	cl, ctx := newKafkaClient(t, cluster.Addr()), contextWithTimeout(t, 30*time.Second)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a"}))
	r := kafkaConnectJoinRequest("workers", "", "one")
	r.InstanceID, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = new("i"), 60_000, 60_000
	joined, err := r.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.Zero(t, joined.ErrorCode)

	own, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"a"}, InstanceID: "j"})
	require.NoError(t, err)
	defer own.Close()
	for _, err = range own.Records(ctx) {
		break
	}
	require.ErrorIs(t, err, samsa.ErrUnsupported)
	require.ErrorContains(t, err, "use another group name")

	modern := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	modern.Group, modern.MemberID, modern.SubscribedTopicNames = "workers", "m", []string{"a"}
	refused, err := modern.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.Equal(t, kerr.GroupIDNotFound.Code, refused.ErrorCode)
	require.Contains(t, *refused.ErrorMessage, "use another group name")

	heartbeat, err := (&kmsg.HeartbeatRequest{Group: "workers", MemberID: joined.MemberID, Generation: joined.Generation}).RequestWith(ctx, cl)
	require.NoError(t, err)
	require.Zero(t, heartbeat.ErrorCode, "the group is undisturbed")
}

// If the listener at a group's coordinator closes or its broker dies, the clients continue at
// another one. They reread uncommitted records and skip none.
func TestGroupWithClientSideAssignorFailsOverToAnotherListener(t *testing.T) {
	for name, end := range map[string]func(*samsatest.Cluster, *kafka.Listener, samsa.BrokerID) error{
		"closed": func(_ *samsatest.Cluster, l *kafka.Listener, _ samsa.BrokerID) error { return l.Close() },
		"killed": func(c *samsatest.Cluster, _ *kafka.Listener, id samsa.BrokerID) error { return c.Kill(id) },
	} {
		t.Run(name, func(t *testing.T) {
			cluster := samsatest.Start(t, 3)
			ctx, all := contextWithTimeout(t, 50*time.Second), newReadCounter()
			peers, listeners := startListenerPerBroker(t, cluster)
			seeds := []string{peers[1], peers[2], peers[3]}
			admin := newKafkaClient(t, peers[1], kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(50*time.Millisecond))
			createReplicatedTopic(t, admin, "a", 4)
			ctx, stop := context.WithCancel(ctx)
			var readers sync.WaitGroup
			defer readers.Wait()
			defer stop()
			var plans atomic.Int32
			for i, userData := range []string{"b", "z", "m"} {
				cl := newKafkaClient(t, seeds[i], kgo.SeedBrokers(seeds[i:]...), kgo.SeedBrokers(seeds...), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"), kgo.Balancers(greedyBalancer{userData, &plans}),
					kgo.HeartbeatInterval(100*time.Millisecond), kgo.SessionTimeout(3*time.Second), kgo.AutoCommitInterval(100*time.Millisecond),
					kgo.BlockRebalanceOnPoll(), kgo.MetadataMinAge(50*time.Millisecond))
				readers.Go(func() { consumeAndCount(ctx, cl, userData, all) })
			}
			stable := func() bool {
				g, err := kadm.NewClient(admin).DescribeGroups(ctx, "g")
				return err == nil && g["g"].State == "Stable" && len(g["g"].Members) == 3
			}
			require.Eventually(t, stable, 15*time.Second, 20*time.Millisecond)
			produceNumberedRecords(t, admin, "a", 0, 1000)
			require.Eventually(t, func() bool { return all.distinctKeys() == 1000 }, 15*time.Second, 5*time.Millisecond)

			at := kadm.NewClient(admin).FindGroupCoordinators(ctx, "g")
			require.NoError(t, at.Error())
			id := samsa.BrokerID(at["g"].NodeID)
			start := time.Now()
			require.NoError(t, end(cluster, listeners[id], id))
			produceNumberedRecords(t, admin, "a", 1000, 2000)
			require.Eventually(t, func() bool { return all.distinctKeys() == 2000 }, 20*time.Second, 5*time.Millisecond)
			t.Log("read after", time.Since(start))
			require.Eventually(t, stable, 15*time.Second, 20*time.Millisecond)
			t.Log("settled after", time.Since(start), "plans", plans.Load())
		})
	}
}
