package kafka_test

import (
	"net"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Every replica is reported exactly once, even if some brokers have no listener.
func TestDescribeLogDirsReportsEveryReplicaOnce(t *testing.T) {
	cluster := samsatest.Start(t, 3)
	ctx := contextWithTimeout(t, 20*time.Second)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a", Partitions: 2, Replicas: 3, KeyHash: samsa.Murmur2}))
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "empty", Replicas: 1}))
	peers, ports := make(map[samsa.BrokerID]string), make(map[samsa.BrokerID]net.Listener)
	for _, id := range []samsa.BrokerID{1, 2} {
		port, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		peers[id], ports[id] = port.Addr().String(), port
	}
	for id, port := range ports {
		l, err := kafka.Listen(kafka.Config{Client: cluster.Broker(id).Client(), Listener: port, Peers: peers})
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
	}
	cl := newKafkaClient(t, peers[1], kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	require.NoError(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "a", Partition: 1, Value: make([]byte, 5000)}).FirstErr())
	adm := kadm.NewClient(cl)
	require.Eventually(t, func() bool {
		dirs, err := adm.DescribeBrokerLogDirs(ctx, 1, nil)
		require.NoError(t, err)
		require.Len(t, dirs, 2, "broker 2 is reported by its own listener")
		size := int64(-1)
		for _, name := range []string{"broker-1", "broker-3"} {
			require.NoError(t, dirs[name].Err)
			require.Zero(t, dirs[name].Topics["a"][0].Size)
			if n := dirs[name].Topics["a"][1].Size; size < 0 || n < size {
				size = n
			}
		}
		return size > 5000 && size < 5200
	}, 10*time.Second, 5*time.Millisecond)

	dirs, err := adm.DescribeBrokerLogDirs(ctx, 2, nil)
	require.NoError(t, err)
	require.Len(t, dirs, 1)
	require.Greater(t, dirs["broker-2"].Topics["a"][1].Size, int64(5000))

	var only kadm.TopicsSet
	only.Add("a", 1)
	dirs, err = adm.DescribeBrokerLogDirs(ctx, 1, only)
	require.NoError(t, err)
	require.Len(t, dirs["broker-1"].Topics, 1)
	require.Len(t, dirs["broker-1"].Topics["a"], 1)
}
