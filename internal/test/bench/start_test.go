package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// openThreeBrokers opens three in-memory brokers in sequence, with the default configuration.
func openThreeBrokers(ctx context.Context, b testing.TB) (*transport.Network, []*samsa.Broker) {
	network := transport.NewNetwork()
	voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
	var brokers []*samsa.Broker
	for _, v := range voters {
		broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, ID: v.ID, Addr: v.Addr, Transport: network, Voters: voters})
		require.NoError(b, err)
		brokers = append(brokers, broker)
	}
	return network, brokers
}

// awaitReady waits for all brokers. A topic that is created earlier has no leaders on the late ones.
func awaitReady(b *testing.B, brokers []*samsa.Broker) {
	for _, broker := range brokers {
		require.NoError(b, broker.Ready(b.Context()))
	}
}

func percentile(all []time.Duration, p int) float64 {
	slices.Sort(all)
	return float64(all[min(len(all)*p/100, len(all)-1)].Microseconds()) / 1000
}

// BenchmarkStart measures the time to open three in-memory brokers, create a topic with 3 replicas
// and send the first record with acks=all. The target is at most 20 ms.
//
//	go test ./internal/test/bench -run - -bench Start
func BenchmarkStart(b *testing.B) {
	ctx := b.Context()
	var all []time.Duration
	for b.Loop() {
		began := time.Now()
		_, brokers := openThreeBrokers(ctx, b)
		client := brokers[0].Client()
		require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Replicas: 3}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(b, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "t", Value: []byte("v")})
		require.NoError(b, err)
		all = append(all, time.Since(began))
		for {
			info, err := client.Topic("t").Partition(0).Info(ctx)
			require.NoError(b, err)
			if len(info.ISR) == 3 {
				break
			}
		}
		for _, broker := range brokers {
			require.NoError(b, broker.Close())
		}
	}
	b.ReportMetric(percentile(all, 50), "p50-ms")
	b.ReportMetric(percentile(all, 99), "p99-ms")
}

// BenchmarkKill measures how long a partition is unavailable for writes with acks=all after its
// leader is killed, from the last acknowledgement before the kill to the first one after it. If the
// leader is also the controller, the time includes a controller election.
func BenchmarkKill(b *testing.B) {
	for _, controller := range []bool{false, true} {
		b.Run(fmt.Sprintf("controller=%v", controller), func(b *testing.B) {
			var all []time.Duration
			for b.Loop() {
				all = append(all, measureFailover(b, controller))
			}
			b.ReportMetric(percentile(all, 50), "p50-ms")
			b.ReportMetric(percentile(all, 99), "p99-ms")
		})
	}
}

func measureFailover(b *testing.B, controller bool) time.Duration {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	network, brokers := openThreeBrokers(ctx, b)
	defer func() {
		for _, broker := range brokers {
			_ = broker.Close()
		}
	}()
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a", "b", "c"}, Transport: network})
	require.NoError(b, err)
	defer client.Close()
	for _, broker := range brokers {
		require.NoError(b, broker.Ready(ctx))
	}
	require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 3, Replicas: 3}))
	victim := samsa.PartitionInfo{ID: -1}
	for _, p := range unexported.KnownPartitions(client, "t") {
		info, err := p.Info(ctx)
		require.NoError(b, err)
		if (info.Leader == client.Cluster().Controller) == controller {
			victim = info
		}
	}
	require.GreaterOrEqual(b, int(victim.ID), 0)
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(b, err)
	send := func() {
		_, err := producer.Send(ctx, samsa.Record{Topic: "t", Partition: victim.ID, Value: []byte("v")})
		require.NoError(b, err)
	}
	for range 100 {
		send()
	}
	last := time.Now()
	network.Detach(transport.Addr([]string{"a", "b", "c"}[victim.Leader-1]))
	send()
	return time.Since(last)
}
