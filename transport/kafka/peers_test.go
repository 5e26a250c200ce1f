package kafka_test

import (
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Each broker has a listener. A client that bootstraps from one of them keeps working when that
// broker dies.
func TestClientFailsOverToPeerListener(t *testing.T) {
	cluster := samsatest.Start(t, 3)
	ctx := contextWithTimeout(t, 30*time.Second)
	peers := startListenersAndGetAddrs(t, cluster)
	cl := newKafkaClient(t, peers[1], kgo.ConsumeTopics("a"), kgo.ConsumerGroup("g"), kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(200*time.Millisecond),
		kgo.AutoCommitInterval(100*time.Millisecond), kgo.MetadataMinAge(100*time.Millisecond))
	createReplicatedTopic(t, cl, "a", 3)
	meta, err := kadm.NewClient(cl).Metadata(ctx, "a")
	require.NoError(t, err)
	require.Len(t, meta.Brokers, 3)
	info, err := cluster.Client().Topic("a").Info(ctx)
	require.NoError(t, err)
	for _, p := range info.Partitions {
		require.EqualValues(t, p.Leader, meta.Topics["a"].Partitions[int32(p.ID)].Leader, "the leader has a listener")
	}

	seen := make(map[string]int)
	read := func(until int) {
		for len(seen) < until {
			fs := cl.PollFetches(ctx)
			require.NoError(t, fs.Err0())
			fs.EachRecord(func(r *kgo.Record) { seen[string(r.Key)]++ })
		}
	}
	produceNumberedRecords(t, cl, "a", 0, 300)
	read(300)
	start := time.Now()
	require.NoError(t, cluster.Kill(1))
	produceNumberedRecords(t, cl, "a", 300, 600)
	t.Log("sent after", time.Since(start))
	read(600)
	t.Log("read after", time.Since(start))
	for i := range 600 {
		require.NotZero(t, seen[strconv.Itoa(i)])
	}
}

// When a listener closes while its broker keeps running, the other listeners stop advertising it.
func TestClosedListenerIsNotAdvertised(t *testing.T) {
	cluster := samsatest.Start(t, 3)
	ctx := contextWithTimeout(t, 30*time.Second)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a", Partitions: 3, Replicas: 3}))
	peers, listeners := startListenerPerBroker(t, cluster)
	cl := newKafkaClient(t, peers[2], kgo.MetadataMinAge(50*time.Millisecond))
	awaitAdvertised := func(at samsa.BrokerID, want ...int32) {
		t.Helper()
		start := time.Now()
		require.Eventually(t, func() bool {
			meta, err := kadm.NewClient(newKafkaClient(t, peers[at])).Metadata(ctx, "a")
			if err != nil || !slices.Equal(meta.Brokers.NodeIDs(), want) {
				return false
			}
			for _, p := range meta.Topics["a"].Partitions {
				require.Contains(t, want, p.Leader)
			}
			return true
		}, 5*time.Second, 20*time.Millisecond)
		t.Log(want, "after", time.Since(start))
	}
	awaitAdvertised(2, 1, 2, 3)
	produceNumberedRecords(t, cl, "a", 0, 100)
	require.NoError(t, listeners[1].Close())
	awaitAdvertised(2, 2, 3)
	produceNumberedRecords(t, cl, "a", 100, 200)

	require.NoError(t, cluster.Kill(1))
	require.NoError(t, cluster.Restart(ctx, 1))
	require.NoError(t, cluster.WaitISR(ctx, "a", 3))
	awaitAdvertised(3, 2, 3) // broker 1 restarted without a listener, and listener 3 has not polled before

	port, err := net.Listen("tcp", peers[1])
	require.NoError(t, err)
	l, err := kafka.Listen(kafka.Config{Client: cluster.Broker(1).Client(), Listener: port, Peers: peers})
	require.NoError(t, err)
	defer l.Close()
	awaitAdvertised(2, 1, 2, 3)
}
