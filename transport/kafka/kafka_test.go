package kafka_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestKafkaClientFetchesProducedRecords(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr(), kgo.ConsumeTopics("a"))
	createReplicatedTopic(t, cl, "a", 3)
	produceNumberedRecords(t, cl, "a", 0, 1000)
	ctx, seen := contextWithTimeout(t, 10*time.Second), make(map[string]bool)
	for len(seen) < 1000 {
		fs := cl.PollFetches(ctx)
		require.NoError(t, fs.Err())
		fs.EachRecord(func(r *kgo.Record) { seen[string(r.Key)] = true })
	}
}

func TestClientContinuesAfterLeaderFailover(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr(), kgo.ConsumeTopics("a"), kgo.ConsumerGroup("g"))
	createReplicatedTopic(t, cl, "a", 1)
	ctx := contextWithTimeout(t, 20*time.Second)
	next := 0
	read := func(until int) {
		for next < until {
			fs := cl.PollFetches(ctx)
			require.NoError(t, fs.Err())
			fs.EachRecord(func(r *kgo.Record) {
				require.Equal(t, strconv.Itoa(next), string(r.Key))
				next++
			})
		}
	}
	produceNumberedRecords(t, cl, "a", 0, 100)
	read(100)
	leader, err := cluster.Leader(ctx, "a", 0)
	require.NoError(t, err)
	start := time.Now()
	require.NoError(t, cluster.Kill(leader))
	produceNumberedRecords(t, cl, "a", 100, 200)
	t.Log("sent after", time.Since(start))
	read(200)
	t.Log("read after", time.Since(start))
}

// An idempotent producer resends a batch if the leader dies before responding. The next leader must
// detect the duplicate.
func TestLeaderFailoverCreatesNoDuplicateRecords(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr(), kgo.DefaultProduceTopic("a"), kgo.ProducerLinger(0))
	createReplicatedTopic(t, cl, "a", 1)
	ctx := contextWithTimeout(t, 30*time.Second)
	sent, killed := 0, 0
	for ; killed < 3 || sent%500 != 0; sent++ {
		cl.Produce(ctx, &kgo.Record{Value: []byte(strconv.Itoa(sent))}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
		if sent%500 != 250 {
			continue
		}
		leader, err := cluster.Leader(ctx, "a", 0) // while records are in flight
		require.NoError(t, err)
		require.NoError(t, cluster.Kill(leader))
		killed++
		require.NoError(t, cluster.Restart(ctx, leader))
		require.NoError(t, cluster.WaitISR(ctx, "a", 3))
	}
	require.NoError(t, cl.Flush(ctx))
	next := 0
	for rec, err := range cluster.Client().Topic("a").Partition(0).Range(ctx, 0, -1) {
		require.NoError(t, err)
		require.Equal(t, strconv.Itoa(next), string(rec.Value))
		next++
	}
	require.Equal(t, sent, next)
}

func TestDescribeClusterSucceeds(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr())
	r := kmsg.NewPtrDescribeClusterRequest()
	got, err := r.RequestWith(contextWithTimeout(t, 10*time.Second), cl)
	require.NoError(t, err)
	require.Len(t, got.Brokers, 1)
	require.NotEmpty(t, got.ClusterID)
}

func TestListenRejectsInvalidConfig(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	open := func(addr string) net.Listener {
		l, err := net.Listen("tcp", addr)
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	client := cluster.Client()
	everywhere := open("0.0.0.0:0")
	for want, cfg := range map[string]kafka.Config{
		"Config.Client and Config.Listener are needed": {},
		"Config.Client is not from":                    {Client: new(samsa.Client), Listener: open("127.0.0.1:0")},
		"is reached from other machines":               {Client: client, Listener: everywhere},
		"Config.Advertise is needed":                   {Client: client, Listener: everywhere, Plain: true},
		"passwords, which need TLS":                    {Client: client, Listener: open("127.0.0.1:0"), Authenticate: func(context.Context, string, string) error { return nil }},
		"tokens, which need TLS":                       {Client: client, Listener: open("127.0.0.1:0"), VerifyToken: verifyToken},
		"Config.Advertise: ":                           {Client: client, Listener: open("127.0.0.1:0"), Advertise: "shop"},
		"Config.Peers of broker 2: ":                   {Client: client, Listener: open("127.0.0.1:0"), Peers: map[samsa.BrokerID]string{2: "shop:0"}},
		"broker ids begin at 1":                        {Client: client, Listener: open("127.0.0.1:0"), Peers: map[samsa.BrokerID]string{0: "shop:1"}},
	} {
		_, err := kafka.Listen(cfg)
		require.ErrorContains(t, err, want)
	}
}

// Bytes that are not a supported Kafka request close the connection, and the log gives the reason.
func TestMalformedRequestsCloseConnection(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	var text bytes.Buffer
	l := startListener(t, cluster, kafka.Config{Logger: slog.New(slog.NewTextHandler(&text, nil))})
	for _, sent := range []string{
		"GET / HTTP/1.1\r\n\r\n",
		"\x00\x00\x00\x00", "\xff\xff\xff\xff", "\x7f\xff\xff\xff", // invalid sizes
		"\x00\x00\x00\x0a\x00\x34\x00\x00\x00\x00\x00\x01\xff\xff", // Vote
		"\x00\x00\x00\x0a\x00\x03\x00\x63\x00\x00\x00\x01\xff\xff", // Metadata version 99
		"\x00\x00\x00\x0a\x00\x03\x00\x01\x00\x00\x00\x01\x00\x09", // a client ID that is longer than the request
	} {
		c, err := net.Dial("tcp", l.Addr())
		require.NoError(t, err)
		_, err = c.Write([]byte(sent))
		require.NoError(t, err)
		require.NoError(t, c.SetReadDeadline(time.Now().Add(5*time.Second)))
		n, err := c.Read(make([]byte, 1))
		require.Zero(t, n)
		require.Error(t, err)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, c.Close())
	}
	require.NoError(t, l.Close())
	require.Contains(t, text.String(), "request of 1195725856 bytes; 10 to 104857600 are served: is this a client of Kafka")
	require.Contains(t, text.String(), "request Vote of version 0 is not offered")
	require.Contains(t, text.String(), "request Metadata of version 99 is not offered")
	require.Contains(t, text.String(), "request has a damaged header")
}

// A closing listener waits briefly for the coordinators to confirm that its members have left. A
// client that rejoins during that wait must not leave an orphaned member behind.
func TestClosingListenerRejectsNewMembers(t *testing.T) {
	cluster := samsatest.Start(t, 3)
	ctx := contextWithTimeout(t, 30*time.Second)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a", Partitions: 2, Replicas: 3}))
	samsaClient, err := cluster.Dial(ctx)
	require.NoError(t, err)
	closing := startListenerWithClient(t, samsaClient) // has no peers, so its members leave on Close
	cl := newKafkaClient(t, startListenersAndGetAddrs(t, cluster)[1])
	names := make(map[samsa.BrokerID]string) // a group for each coordinator
	for i := 0; len(names) < 3; i++ {
		name := fmt.Sprint("g", i)
		require.NoError(t, cluster.Client().Group(name).Commit(ctx, samsa.Position{Topic: "a"}))
		at := kadm.NewClient(cl).FindGroupCoordinators(ctx, name)
		require.NoError(t, at.Error())
		names[samsa.BrokerID(at[name].NodeID)] = name
	}
	one := newKafkaClient(t, closing.Addr()).Broker(0)
	heartbeat := func(group, member string, epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Group, r.MemberID, r.MemberEpoch, r.SubscribedTopicNames = group, member, epoch, []string{"a"}
		resp, err := one.Request(ctx, r)
		if err != nil {
			return nil // the listener has closed
		}
		return resp.(*kmsg.ConsumerGroupHeartbeatResponse)
	}
	slow, quick := heartbeat(names[2], "slow", 0), heartbeat(names[3], "quick", 0)
	require.Zero(t, slow.ErrorCode)
	require.Zero(t, quick.ErrorCode)
	cluster.Pause(2)
	closed := make(chan error, 1)
	go func() { closed <- closing.Close() }()
	require.Eventually(t, func() bool {
		resp := heartbeat(names[3], "quick", quick.MemberEpoch)
		return resp == nil || resp.ErrorCode != 0
	}, 5*time.Second, time.Millisecond)
	if resp := heartbeat(names[3], "rejoined", 0); resp != nil {
		require.NotZero(t, resp.ErrorCode)
	}
	require.NoError(t, <-closed)
	cluster.Resume(2)
	info, err := cluster.Client().Group(names[3]).Info(ctx)
	require.NoError(t, err)
	require.Empty(t, info.Members)
}
