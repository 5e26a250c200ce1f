package remote

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// testContext returns a context that ends with the test, or after one minute.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// startFakeKafka starts a kfake cluster and returns it with its addresses.
func startFakeKafka(t *testing.T, options ...kfake.Opt) (*kfake.Cluster, []string) {
	c, err := kfake.NewCluster(options...)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c, c.ListenAddrs()
}

// dial returns a Samsa client of the Kafka cluster at addrs, which is closed when the test ends.
func dial(ctx context.Context, t *testing.T, addrs []string) *samsa.Client {
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: &Kafka{AcceptWeaker: true}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	return client
}

// requireConsecutiveValues checks that partition 0 contains exactly the values 0 to n-1, in order.
func requireConsecutiveValues(ctx context.Context, t *testing.T, client *samsa.Client, topic string, n int) {
	t.Helper()
	i := 0
	for rec, err := range client.Topic(topic).Partition(0).Range(ctx, 0, -1) {
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(i), string(rec.Value), "at offset %d", rec.Offset)
		i++
	}
	require.Equal(t, n, i)
}

func TestTransportRejectsBrokersAndRequiresOptInToWeakerGuarantees(t *testing.T) {
	_, addrs := startFakeKafka(t)
	_, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: addrs, Transport: &Kafka{}})
	require.ErrorContains(t, err, "set Kafka.AcceptWeaker")
	_, err = samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: addrs[0], Transport: &Kafka{AcceptWeaker: true}})
	require.ErrorContains(t, err, "use samsa.Dial")
}

func TestClientSuitePassesAgainstFakeBroker(t *testing.T) {
	ctx := testContext(t)
	_, addrs := startFakeKafka(t, kfake.NumBrokers(3))
	runClientSuite(ctx, t, addrs)
}

// TestProduceTimeoutCreatesNoDuplicates makes Kafka report a timeout for writes that it has
// applied. The producer must retry with the same sequence numbers, so that Kafka deduplicates the
// batch.
func TestProduceTimeoutCreatesNoDuplicates(t *testing.T) {
	ctx := testContext(t)
	c, addrs := startFakeKafka(t, kfake.NumBrokers(1))
	client := dial(ctx, t, addrs)
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides"}))
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.RequestTimedOut, Count: 5})
	p, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for i := range 20 {
		_, err := p.Send(ctx, samsa.Record{Topic: "rides", Value: fmt.Append(nil, i)})
		require.NoError(t, err)
	}
	requireConsecutiveValues(ctx, t, client, "rides", 20)
}

// TestNotLeaderTriggersMetadataRefresh checks that the client follows leader changes without
// waiting for the periodic refresh.
func TestNotLeaderTriggersMetadataRefresh(t *testing.T) {
	ctx := testContext(t)
	c, addrs := startFakeKafka(t, kfake.NumBrokers(3))
	client := dial(ctx, t, addrs)
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides"}))
	p, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	const moves = 9
	began := time.Now()
	for i := range moves {
		require.NoError(t, c.MoveTopicPartition("rides", 0, int32(i%3)))
		_, err := p.Send(ctx, samsa.Record{Topic: "rides", Value: fmt.Append(nil, i)})
		require.NoError(t, err)
	}
	require.Less(t, time.Since(began), moves*metadataRefreshInterval/3)
	requireConsecutiveValues(ctx, t, client, "rides", moves)
}

func TestDialRejectsKafkaBeforeVersion4(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	_, addrs := startFakeKafka(t, kfake.NumBrokers(1), kfake.MaxVersions(kversion.V3_6_0()))
	_, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: &Kafka{AcceptWeaker: true}})
	require.ErrorContains(t, err, "needs Kafka 4.0 or later")
}

// TestClientsShareConnections checks that two clients with the same Kafka value share its
// connections, and that closing the last client closes them.
func TestClientsShareConnections(t *testing.T) {
	ctx := testContext(t)
	_, addrs := startFakeKafka(t, kfake.NumBrokers(1))
	k := &Kafka{AcceptWeaker: true}
	var clients []*samsa.Client
	for range 2 {
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: k})
		require.NoError(t, err)
		clients = append(clients, client)
	}
	shared := k.sharedConn
	require.NoError(t, clients[0].CreateTopic(ctx, samsa.TopicConfig{Name: "rides"}))
	require.NoError(t, clients[0].Close())
	require.Equal(t, []string{"rides"}, unexported.KnownTopics(clients[1]))
	require.NoError(t, clients[1].Close())
	require.Nil(t, k.sharedConn)
	require.Error(t, shared.client.Ping(ctx), "the shared client must be closed")
}

// The keys of a topic copied from Samsa stay in their partitions if Kafka.XXHash64 lists the topic.
// Other topics use murmur2.
func TestProducerUsesXXHash64ForConfiguredTopicsAndMurmur2ForOthers(t *testing.T) {
	ctx := testContext(t)
	_, addrs := startFakeKafka(t, kfake.NumBrokers(1), kfake.SeedTopics(6, "moved", "new"))
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: &Kafka{AcceptWeaker: true, XXHash64: []string{"moved"}}})
	require.NoError(t, err)
	defer client.Close()
	p, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for topic, hash := range map[string]samsa.KeyHash{"moved": samsa.XXHash64, "new": samsa.Murmur2} {
		for _, key := range []string{"a", "21", "foobar", "order-1"} {
			sent, err := p.Send(ctx, samsa.Record{Topic: topic, Key: []byte(key)})
			require.NoError(t, err)
			want, _ := hash.Partition([]byte(key), 6)
			require.Equal(t, want, sent.Partition)
		}
	}

	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "moved", KeyHash: samsa.XXHash64}))
	err = client.CreateTopic(ctx, samsa.TopicConfig{Name: "unlisted", KeyHash: samsa.XXHash64})
	require.ErrorIs(t, err, samsa.ErrInvalidTopic)
	require.ErrorContains(t, err, "list the topic in Kafka.XXHash64")
}
