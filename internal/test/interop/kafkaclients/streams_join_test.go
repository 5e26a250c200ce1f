package kafkaclients

import (
	"context"
	"flag"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

var joinOrders = flag.Int("join.orders", 0, "`number` of orders in TestStreamsJoinFindsPricesBesideBacklog, which is skipped without them")

// TestStreamsJoinFindsPricesBesideBacklog checks that a join finds each price that was acknowledged
// before its order, while a backlog fills the application's fetches. Streams delays an order only
// if its consumer knows that the prices have a lag (KIP-695).
func TestStreamsJoinFindsPricesBesideBacklog(t *testing.T) {
	if *joinOrders == 0 {
		t.Skip("needs -join.orders, and about 50 MB of memory for each")
	}
	javaClient.skipIfMissing(t)
	const backlogPartitions = 24
	brokers := startListenerCluster(t, 1)
	for topic, partitions := range map[string]int{"prices": 1, "orders": 1, "priced": 1, "backlog": backlogPartitions} {
		require.NoError(t, brokers.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: partitions}))
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers.addrs()...), kgo.ConsumeTopics("priced"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(100_000))
	require.NoError(t, err)
	defer client.Close()

	// Two full fetches for each order, and some for the start.
	backlog := make([]*kgo.Record, 3300*(*joinOrders+4))
	value := make([]byte, 10_000)
	for i := range backlog {
		backlog[i] = &kgo.Record{Topic: "backlog", Partition: int32(i % backlogPartitions), Value: value}
	}
	require.NoError(t, client.ProduceSync(t.Context(), backlog...).FirstErr())
	startStreams(t, "StreamsJoin.java", brokers.addrs())

	missed, besideBacklog := 0, 0
	for i := range *joinOrders {
		key := []byte(strconv.Itoa(i))
		at := time.Now()
		prices := make([]*kgo.Record, 100+200*(i%2)) // the leader queues 100 as a burst, and may take 300 for a backlog
		for k := range prices {
			prices[k] = &kgo.Record{Topic: "prices", Key: []byte("other"), Value: value[:1000], Timestamp: at}
		}
		prices[len(prices)-1].Key = key
		require.NoError(t, client.ProduceSync(t.Context(), prices...).FirstErr())
		order := &kgo.Record{Topic: "orders", Key: key, Value: key, Timestamp: at.Add(time.Millisecond)}
		require.NoError(t, client.ProduceSync(t.Context(), order).FirstErr())

		found, backlogRead := awaitJoinResult(t, client)
		if !found {
			missed++
		}
		if backlogRead < len(backlog) {
			besideBacklog++
		}
	}
	t.Logf("%d of %d orders missed their price; %d were joined beside the backlog", missed, *joinOrders, besideBacklog)
	require.Zero(t, missed)
	require.Positive(t, besideBacklog)
}

// awaitJoinResult returns the next record of StreamsJoin.java.
func awaitJoinResult(t *testing.T, client *kgo.Client) (found bool, backlogRead int) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*waitTimeout)
	defer cancel()
	fetches := client.PollRecords(ctx, 1)
	require.NoError(t, fetches.Err())
	_, err := fmt.Sscan(string(fetches.Records()[0].Value), &found, &backlogRead)
	require.NoError(t, err)
	return found, backlogRead
}
