//go:build unix

package kafka_test

import (
	"fmt"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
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

// BenchmarkSessionBacklog reads about 100 MiB in a fetch session that may also have idle partitions.
// The responses are full, so the leader postpones partitions. The client only decodes batch headers.
// cpu-µs/op is the CPU time of the whole process.
func BenchmarkSessionBacklog(b *testing.B) {
	const recordBytes = 1 << 10
	for _, shape := range [][3]int{{24, 4096, 0}, {24, 4096, 1000}, {400, 256, 0}} {
		backlogs, records, idle := shape[0], shape[1], shape[2]
		for _, maxBytes := range []int32{1 << 20, 50 << 20} {
			b.Run(fmt.Sprintf("%d backlogs, %d idle, %d MiB", backlogs, idle, maxBytes>>20), func(b *testing.B) {
				c := dialBrokerOnDisk(b, backlogs+idle, false)
				var batch log.Builder
				for range 256 {
					batch.Append(time.Now().UnixMilli(), nil, make([]byte, recordBytes), nil)
				}
				produce := newSingleRecordProduceRequest(nil)
				produce.Topics[0].Partitions[0].Records = batch.Build()
				for i := range backlogs * records / 256 {
					produce.Topics[0].Partitions[0].Partition = int32(i % backlogs)
					c.send(kmsg.NewRequestFormatter().AppendRequest(nil, produce, 1))
					c.receive()
				}
				r := &sessionReader{wireClient: c, maxBytes: maxBytes}
				r.rewind(backlogs + idle)
				r.read(backlogs * records)
				r.fetches, r.bytes = 0, 0
				b.SetBytes(int64(backlogs * records * recordBytes))
				before := cpuTime(b)
				for b.Loop() {
					r.rewind(backlogs)
					r.read(backlogs * records)
				}
				b.ReportMetric(float64((cpuTime(b)-before).Microseconds())/float64(b.N), "cpu-µs/op")
				b.ReportMetric(float64(r.fetches)/float64(b.N), "fetches/op")
				b.ReportMetric(float64(r.bytes)/float64(b.N), "response-B/op")
			})
		}
	}
}

// A sessionReader reads the topic "a" in one fetch session.
type sessionReader struct {
	*wireClient
	maxBytes       int32
	session, epoch int32
	moved          []kmsg.FetchRequestTopicPartition // for the next request
	fetches, bytes int
}

func (r *sessionReader) seek(n int32, offset int64) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = n, offset, 1<<20
	r.moved = append(r.moved, p)
}

func (r *sessionReader) rewind(partitions int) {
	r.moved = nil
	for n := range int32(partitions) {
		r.seek(n, 0)
	}
}

func (r *sessionReader) read(records int) {
	for records > 0 {
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.MaxBytes = 12, r.maxBytes
		req.SessionID, req.SessionEpoch = r.session, r.epoch
		req.Topics = []kmsg.FetchRequestTopic{{Topic: "a", Partitions: r.moved}}
		r.moved = nil
		r.send(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
		r.receive()
		r.fetches++
		r.bytes += len(r.response)
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		require.NoError(r.b, resp.ReadFrom(r.response[5:]))
		require.NotZero(r.b, resp.SessionID)
		r.session, r.epoch = resp.SessionID, r.epoch+1
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				records -= r.advance(p)
			}
		}
	}
}

// advance moves past the records of p, and returns their number.
func (r *sessionReader) advance(p kmsg.FetchResponseTopicPartition) (records int) {
	for data := p.RecordBatches; len(data) > 0; {
		batch, rest, err := log.SplitBatch(data)
		require.NoError(r.b, err)
		records += batch.Count()
		data = rest
		if len(data) == 0 {
			r.seek(p.Partition, int64(batch.Next()))
		}
	}
	return records
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
