package groups

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// A testBroker is a broker with the topics "a" and "b", which have one partition each.
type testBroker struct {
	transport.Transport
	t      *testing.T
	client *samsa.Client
}

func withBroker(t *testing.T, test func(t *testing.T, b *testBroker)) {
	synctest.Test(t, func(t *testing.T) {
		b := &testBroker{Transport: transport.NewNetwork(), t: t}
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "broker", Transport: b})
		require.NoError(t, err)
		t.Cleanup(func() { _ = broker.Close() })
		require.NoError(t, broker.Ready(t.Context()))
		b.client = broker.Client()
		for _, name := range []string{"a", "b"} {
			require.NoError(t, b.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: name, Partitions: 1}))
		}
		test(t, b)
	})
}

// newManager returns the Manager of another listener, and a function that kills that listener.
func (b *testBroker) newManager() (*Manager, func()) {
	client, err := samsa.Dial(b.t.Context(), samsa.DialConfig{Addrs: []string{"broker"}, Transport: b.Transport})
	require.NoError(b.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	kill := func() { cancel(); wg.Wait(); _ = client.Close() }
	b.t.Cleanup(kill)
	return NewManager(ctx, Config{
		Router: unexported.Router(client), Logger: slog.New(slog.DiscardHandler), IsCoordinator: func(string) bool { return true }, StartGoroutine: wg.Go,
	}), kill
}

func (b *testBroker) info() samsa.GroupInfo {
	info, err := b.client.Group("g").Info(b.t.Context())
	require.NoError(b.t, err)
	return info
}

// A testClient is the only Kafka client of the group "g".
type testClient struct {
	t          *testing.T
	mgr        *Manager
	assignor   string
	id         string
	generation int32
	led        bool // the client has been the leader of its latest generation
}

func (*testClient) ID() string          { return "test" }
func (*testClient) Host() string        { return "host" }
func (*testClient) MayJoin(string) bool { return true }
func (*testClient) MaySee(string) bool  { return true }
func (*testClient) ReleaseMemory()      {}

func (b *testBroker) newClient(assignor string) *testClient {
	mgr, _ := b.newManager()
	return &testClient{t: b.t, mgr: mgr, assignor: assignor}
}

// rebalance joins with a subscription to one topic, and returns the assigned topics. As the leader,
// the client assigns that topic to itself.
func (c *testClient) rebalance(topic string, owned ...string) (topics []string) {
	sub := kmsg.ConsumerMemberMetadata{Version: 1, Topics: []string{topic}}
	for _, name := range owned {
		sub.OwnedPartitions = append(sub.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition{Topic: name, Partitions: []int32{0}})
	}
	joined := c.mgr.JoinGroup(c.t.Context(), c, &kmsg.JoinGroupRequest{
		Group: "g", MemberID: c.id, SessionTimeoutMillis: 20_000, ProtocolType: consumerProtocolType,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: c.assignor, Metadata: sub.AppendTo(nil)}},
	})
	require.Zero(c.t, joined.ErrorCode)
	c.id, c.generation, c.led = joined.MemberID, joined.Generation, joined.LeaderID == joined.MemberID
	req := &kmsg.SyncGroupRequest{Group: "g", MemberID: c.id, Generation: c.generation}
	if c.led {
		share := encodeAssignment([]classic.TopicPartitions{{Topic: topic, Partitions: []int32{0}}}, 0)
		req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: c.id, MemberAssignment: share}}
	}
	synced := c.mgr.SyncGroup(c.t.Context(), c, req)
	require.Zero(c.t, synced.ErrorCode)
	for _, t := range decodeAssignment(synced.MemberAssignment).Topics {
		topics = append(topics, t.Topic)
	}
	return topics
}

func (c *testClient) heartbeat() int16 {
	return c.mgr.Heartbeat(c.t.Context(), c, &kmsg.HeartbeatRequest{Group: "g", MemberID: c.id, Generation: c.generation}).ErrorCode
}

func (c *testClient) commit(topic string) int16 {
	t, _ := c.mgr.router.View.Topic(topic)
	req := &kmsg.OffsetCommitRequest{Version: 9, Group: "g", MemberID: c.id, Generation: c.generation}
	return c.mgr.Commit(c.t.Context(), req, []offsets.PartitionCommit{{ID: partition.ID{Topic: t.ID}}})[0]
}

// consumerHeartbeat sends a heartbeat of the consumer protocol, and returns the assigned topics.
func (c *testClient) consumerHeartbeat(req kmsg.ConsumerGroupHeartbeatRequest) (topics []string) {
	req.Group, req.MemberID, req.MemberEpoch, req.RebalanceTimeoutMillis = "g", cmp.Or(c.id, "m"), c.generation, 60_000
	resp := c.mgr.ConsumerGroupHeartbeat(c.t.Context(), c, &req)
	require.Zero(c.t, resp.ErrorCode)
	require.NotNil(c.t, resp.Assignment)
	c.id, c.generation = *resp.MemberID, resp.MemberEpoch
	for _, assigned := range resp.Assignment.Topics {
		t, _ := c.mgr.router.View.TopicByID(assigned.TopicID)
		topics = append(topics, t.Config.Name)
	}
	return topics
}

// startSamsaConsumer starts a consumer of topic "b" in the group.
func (b *testBroker) startSamsaConsumer() *samsa.Consumer {
	consumer, err := b.client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"b"}})
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = consumer.Close() })
	go func() {
		for range consumer.Records(b.t.Context()) {
		}
	}()
	time.Sleep(time.Second)
	return consumer
}

func TestClassicClientNeverGetsTopicThatItHasLeft(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		c := b.newClient("range")
		require.Equal(t, []string{"a"}, c.rebalance("a"))
		for range 2 { // a proxy may need one rebalance to learn of the revocation, and one to confirm it
			require.NotContains(t, c.rebalance("b"), "a")
			time.Sleep(time.Second)
		}
		require.Equal(t, []string{"b"}, c.rebalance("b"))
	})
}

func TestConsumerProtocolClientNeverGetsTopicThatItHasLeft(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		c := b.newClient("")
		require.Equal(t, []string{"a"}, c.consumerHeartbeat(kmsg.ConsumerGroupHeartbeatRequest{SubscribedTopicNames: []string{"a"}}))
		require.Empty(t, c.consumerHeartbeat(kmsg.ConsumerGroupHeartbeatRequest{SubscribedTopicNames: []string{"b"}}))
		require.Equal(t, []string{"b"}, c.consumerHeartbeat(kmsg.ConsumerGroupHeartbeatRequest{Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}))

		require.Zero(t, c.commit("a"), "the current epoch may commit any partition")
		c.generation--
		require.Equal(t, errcode.StaleMemberEpoch, c.commit("a"))
	})
}

func TestLongPatternSurvivesFailover(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		first, kill := b.newManager()
		c := &testClient{t: t, mgr: first}
		require.Equal(t, []string{"a"}, c.consumerHeartbeat(kmsg.ConsumerGroupHeartbeatRequest{SubscribedTopicRegex: new(strings.Repeat("unused|", 500) + "a.*")}))
		kill()
		require.NoError(t, b.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "a2"}))
		c.mgr, _ = b.newManager()
		require.ElementsMatch(t, []string{"a", "a2"}, c.consumerHeartbeat(kmsg.ConsumerGroupHeartbeatRequest{}))
	})
}

func TestPatternMatchesInternalTopicOnlyByName(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		c := b.newClient("")
		require.ElementsMatch(t, []string{"a", "b"}, c.consumerHeartbeat(kmsg.ConsumerGroupHeartbeatRequest{SubscribedTopicRegex: new(".*")}))
		require.Contains(t, c.consumerHeartbeat(kmsg.ConsumerGroupHeartbeatRequest{SubscribedTopicRegex: new(".*|__consumer_offsets")}), "__consumer_offsets")
	})
}

func TestClassicClientKeepsGenerationAtAnotherListener(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		first, kill := b.newManager()
		c := &testClient{t: t, mgr: first, assignor: "custom"}
		c.rebalance("a")
		kill()
		c.mgr, _ = b.newManager()
		require.Zero(t, c.heartbeat())
		require.Zero(t, c.commit("a"))
		require.Zero(t, c.commit("b"), "the current generation may commit any partition")
		owned := []samsa.TopicPartition{{Topic: "a"}}
		require.Equal(t, []samsa.MemberInfo{{ID: c.id, Client: "test", Host: "host", Assigned: owned, Target: owned}}, b.info().Members)

		require.NoError(t, b.client.Group("g").Evict(t.Context(), c.id))
		require.Equal(t, errcode.UnknownMemberID, c.commit("a"))
		require.NoError(t, b.client.Group("g").Delete(t.Context()))
		require.Equal(t, errcode.GroupIDNotFound, c.commit("a"))
	})
}

func TestClientLeadsOnlyWhileGroupHasNoSamsaConsumer(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		c := b.newClient("cooperative-sticky")
		c.rebalance("a")
		rejoin := func(leads bool) {
			t.Helper()
			require.Equal(t, errcode.RebalanceInProgress, c.heartbeat())
			require.Zero(t, c.commit("a"))
			require.Equal(t, []string{"a"}, c.rebalance("a", "a"))
			require.Equal(t, leads, c.led)
		}
		consumer := b.startSamsaConsumer()
		rejoin(false)
		require.Zero(t, c.heartbeat())
		require.NoError(t, consumer.Close())
		rejoin(false)
		rejoin(true)
		require.Zero(t, c.heartbeat())
	})
}

func FuzzAssignment(f *testing.F) {
	f.Add(encodeAssignment([]classic.TopicPartitions{{Topic: "a", Partitions: []int32{1}}}, 1))
	f.Fuzz(func(t *testing.T, b []byte) {
		a := decodeAssignment(b)
		require.Equal(t, b, a.Data)
		require.Equal(t, a.Topics, decodeAssignment(encodeAssignment(a.Topics, 0)).Topics)
	})
}

// Otherwise the second consumer would wait for the first one's next heartbeat, which takes seconds.
func TestConsumersThatStartTogetherShareFirstGeneration(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		c := b.newClient("range")
		sub := kmsg.ConsumerMemberMetadata{Topics: []string{"a"}}
		join := func(groupID string) *kmsg.JoinGroupResponse {
			return c.mgr.JoinGroup(t.Context(), c, &kmsg.JoinGroupRequest{
				Group: groupID, SessionTimeoutMillis: 20_000, ProtocolType: consumerProtocolType,
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: c.assignor, Metadata: sub.AppendTo(nil)}},
			})
		}
		require.Zero(t, join("creates the offsets topic").ErrorCode)
		first := make(chan *kmsg.JoinGroupResponse, 1)
		go func() { first <- join("g") }()
		time.Sleep(consumerInitialRebalanceDelay / 2)
		require.EqualValues(t, 1, join("g").Generation)
		require.Len(t, (<-first).Members, 2)
	})
}

// A client that times out repeats its join, so a slow response would keep it out of the group.
func TestConsumerJoinWithoutPartitionsReturnsPromptly(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		join := kmsg.ConsumerGroupHeartbeatRequest{SubscribedTopicNames: []string{"a"}}
		require.Equal(t, []string{"a"}, b.newClient("").consumerHeartbeat(join))
		second := b.newClient("")
		second.id = "second"
		began := time.Now()
		require.Empty(t, second.consumerHeartbeat(join))
		require.Less(t, time.Since(began), 2*time.Second)
	})
}
