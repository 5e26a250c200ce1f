package kafka_test

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"net"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// BenchmarkProduceOne produces one record at a time: with Samsa's client, with franz-go, and with
// raw requests, which isolate the cost of the listener.
func BenchmarkProduceOne(b *testing.B) {
	cluster := kafkatest.Start(b, 1)
	require.NoError(b, cluster.Client().CreateTopic(b.Context(), samsa.TopicConfig{Name: "a", KeyHash: samsa.Murmur2}))
	value := make([]byte, 100)
	b.Run("samsa", func(b *testing.B) {
		p, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(b, err)
		defer p.Close()
		b.ReportAllocs()
		for b.Loop() {
			_, err := p.Send(b.Context(), samsa.Record{Topic: "a", Value: value})
			require.NoError(b, err)
		}
	})
	b.Run("franz-go", func(b *testing.B) {
		cl, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addr()), kgo.DefaultProduceTopic("a"), kgo.ProducerLinger(0))
		require.NoError(b, err)
		defer cl.Close()
		b.ReportAllocs()
		for b.Loop() {
			require.NoError(b, cl.ProduceSync(b.Context(), &kgo.Record{Value: value}).FirstErr())
		}
	})
	b.Run("request", func(b *testing.B) { benchmarkRequest(b, cluster.Addr(), newSingleRecordProduceRequest(value)) })
	b.Run("heartbeat", func(b *testing.B) { // the cost of a round trip alone
		r := kmsg.NewPtrHeartbeatRequest()
		r.Version = 4
		benchmarkRequest(b, cluster.Addr(), r)
	})
}

// newSingleRecordProduceRequest returns a Produce request with one record for topic "a".
func newSingleRecordProduceRequest(value []byte) *kmsg.ProduceRequest {
	rec := kmsg.NewRecord()
	rec.Value = value
	rec.Length = int32(len(rec.AppendTo(nil)) - 1)
	rec.Length = int32(len(rec.AppendTo(nil)) - len(binary.AppendVarint(nil, int64(rec.Length))))
	batch := kmsg.NewRecordBatch()
	batch.Magic, batch.ProducerID, batch.ProducerEpoch, batch.FirstSequence, batch.NumRecords = 2, -1, -1, -1, 1
	batch.FirstTimestamp = time.Now().UnixMilli()
	batch.MaxTimestamp = batch.FirstTimestamp
	batch.Records = rec.AppendTo(nil)
	whole := batch.AppendTo(nil)
	batch.Length = int32(len(whole) - 12)
	batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	r := kmsg.NewPtrProduceRequest()
	r.Version, r.Acks, r.TimeoutMillis = 9, -1, 10_000
	topic, p := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	p.Records = batch.AppendTo(nil)
	topic.Topic, topic.Partitions = "a", append(topic.Partitions, p)
	r.Topics = append(r.Topics, topic)
	return r
}

// benchmarkRequest sends the same request repeatedly over one connection.
func benchmarkRequest(b *testing.B, addr string, r kmsg.Request) {
	socket, err := net.Dial("tcp", addr)
	require.NoError(b, err)
	defer socket.Close()
	out, in := kmsg.NewRequestFormatter().AppendRequest(nil, r, 1), make([]byte, 4096)
	b.ReportAllocs()
	for b.Loop() {
		_, err := socket.Write(out)
		require.NoError(b, err)
		_, err = io.ReadFull(socket, in[:4])
		require.NoError(b, err)
		_, err = io.ReadFull(socket, in[:binary.BigEndian.Uint32(in)])
		require.NoError(b, err)
	}
	if _, produces := r.(*kmsg.ProduceRequest); produces {
		a := kmsg.NewPtrProduceResponse()
		a.Version = r.GetVersion()
		require.NoError(b, a.ReadFrom(in[5:]))
		require.Zero(b, a.Topics[0].Partitions[0].ErrorCode)
	}
}
