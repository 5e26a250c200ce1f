//go:build unix

package kafka_test

import (
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// BenchmarkManyPartitions reads one record at a time with a client that has many partitions.
// cpu-µs/op is the CPU time of the whole process.
func BenchmarkManyPartitions(b *testing.B) {
	for _, brokers := range []int{1, 3} {
		for _, mode := range []struct {
			name string
			opts []kgo.Opt
		}{{"all named", []kgo.Opt{kgo.DisableFetchSessions()}}, {"session", nil}} {
			b.Run(strconv.Itoa(brokers)+" brokers, "+mode.name, func(b *testing.B) {
				cluster := kafkatest.Start(b, brokers)
				require.NoError(b, cluster.Client().CreateTopic(b.Context(), samsa.TopicConfig{Name: "a", Partitions: 1000}))
				cl, err := kgo.NewClient(append(mode.opts, kgo.SeedBrokers(cluster.Addr()), kgo.ConsumeTopics("a"))...)
				require.NoError(b, err)
				defer cl.Close()
				n, put := 0, newRecordWriter(b, cluster)
				one := func() {
					put(n * 37 % 1000)
					n++
					for fs := cl.PollFetches(b.Context()); fs.NumRecords() == 0; fs = cl.PollFetches(b.Context()) {
						require.NoError(b, fs.Err())
					}
				}
				for range 20 {
					one()
				}
				before := cpuTime(b)
				for b.Loop() {
					one()
				}
				b.ReportMetric(float64((cpuTime(b)-before).Microseconds())/float64(b.N), "cpu-µs/op")
			})
		}
	}
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
