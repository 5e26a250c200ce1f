//go:build unix

package bench

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// BenchmarkConsume sends one record at a time to a random partition, and reads it with a consumer
// of all partitions. It reports the combined CPU time of the producer, broker and consumer:
//
//	cpu-µs/rec    per record, after each partition has been read once
//	first-ms      for the first records of all partitions
//
// For stable results: go test ./internal/test/bench -run - -bench Consume -benchtime 20000x
func BenchmarkConsume(b *testing.B) {
	for _, partitions := range []int{1, 100, 1000, 5000} {
		b.Run(fmt.Sprintf("%d partitions", partitions), func(b *testing.B) {
			broker, err := samsa.Open(b.Context(), samsa.Config{InMemory: true})
			require.NoError(b, err)
			defer broker.Close()
			client := broker.Client()
			require.NoError(b, client.CreateTopic(b.Context(), samsa.TopicConfig{Name: "t", Partitions: partitions}))
			all := make([]samsa.TopicPartition, partitions)
			for i := range all {
				all[i] = samsa.TopicPartition{Topic: "t", Partition: samsa.PartitionID(i)}
			}
			producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
			require.NoError(b, err)
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: all})
			require.NoError(b, err)
			one := func(to int) {
				_, err := producer.Send(b.Context(), samsa.Record{Topic: "t", Partition: samsa.PartitionID(to), Value: []byte("v")})
				require.NoError(b, err)
				recs, err := consumer.Poll(b.Context(), 1)
				require.NoError(b, err)
				require.Equal(b, all[to].Partition, recs[0].Partition)
			}
			began := cpuTime()
			for i := range all {
				one(i)
			}
			first := cpuTime() - began
			began = cpuTime()
			for b.Loop() {
				one(rand.IntN(partitions))
			}
			b.ReportMetric(float64(cpuTime()-began)/float64(b.N)/1000, "cpu-µs/rec")
			b.ReportMetric(float64(first)/1e6, "first-ms")
			require.NoError(b, consumer.Close())
			require.NoError(b, producer.Close())
		})
	}
}

// cpuTime returns the user and system CPU time that this process has used.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkFirst creates an in-memory topic and sends the first record to each of its partitions.
// It reports the elapsed time and CPU time of the sends, and the bytes allocated per record. On a
// busy machine, the minimum CPU time is the most reliable figure.
//
//	go test ./internal/test/bench -run - -bench First/5000 -benchtime 20x
func BenchmarkFirst(b *testing.B) {
	for _, partitions := range []int{1000, 5000} {
		b.Run(fmt.Sprintf("%d partitions", partitions), func(b *testing.B) {
			var all, cpuTimes []time.Duration
			var m, after runtime.MemStats
			bytes := uint64(0)
			for b.Loop() {
				broker, err := samsa.Open(b.Context(), samsa.Config{InMemory: true})
				require.NoError(b, err)
				require.NoError(b, broker.Client().CreateTopic(b.Context(), samsa.TopicConfig{Name: "t", Partitions: partitions}))
				producer, err := broker.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
				require.NoError(b, err)
				runtime.ReadMemStats(&m)
				began, before := time.Now(), cpuTime()
				for i := range partitions {
					_, err := producer.Send(b.Context(), samsa.Record{Topic: "t", Partition: samsa.PartitionID(i), Value: []byte("v")})
					require.NoError(b, err)
				}
				all, cpuTimes = append(all, time.Since(began)), append(cpuTimes, cpuTime()-before)
				runtime.ReadMemStats(&after)
				bytes += after.TotalAlloc - m.TotalAlloc
				require.NoError(b, producer.Close())
				require.NoError(b, broker.Close())
			}
			b.ReportMetric(percentile(all, 50), "p50-ms")
			b.ReportMetric(percentile(cpuTimes, 50), "cpu-p50-ms")
			b.ReportMetric(percentile(cpuTimes, 0), "cpu-least-ms")
			b.ReportMetric(float64(bytes)/float64(b.N*partitions), "B/rec")
		})
	}
}
