package kafkaclients

import (
	"context"
	"testing"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/stretchr/testify/require"
)

var segmentioClient = clientLibrary{name: "kafka-go", codecs: allCodecs,
	produce: func(t *testing.T, addr, topic, codec string, from, to int) {
		w := &kafka.Writer{Addr: kafka.TCP(addr), Topic: topic, Balancer: kafka.Murmur2Balancer{}, RequiredAcks: kafka.RequireAll, BatchSize: 1000, BatchTimeout: 10 * time.Millisecond}
		w.Compression = map[string]kafka.Compression{"gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4, "zstd": kafka.Zstd}[codec]
		transport := new(kafka.Transport) // the shared default caches metadata for 6 s and misses new topics
		defer transport.CloseIdleConnections()
		w.Transport = transport
		defer w.Close()
		var msgs []kafka.Message
		for n := from; n < to; n++ {
			r := numberedRecord(n)
			m := kafka.Message{Key: nullableBytes(r.Key), Value: nullableBytes(r.Value)}
			for _, h := range r.Headers {
				m.Headers = append(m.Headers, kafka.Header{Key: h[0], Value: []byte(h[1])})
			}
			msgs = append(msgs, m)
		}
		require.NoError(t, w.WriteMessages(t.Context(), msgs...))
	},
	consume: func(ctx context.Context, t *testing.T, addr, topic, group string, onRecord func(record)) {
		r := kafka.NewReader(kafka.ReaderConfig{
			Brokers: []string{addr}, Topic: topic, GroupID: group, StartOffset: kafka.FirstOffset, MaxWait: 200 * time.Millisecond,
			CommitInterval: 100 * time.Millisecond, HeartbeatInterval: heartbeatInterval, SessionTimeout: sessionTimeout,
		})
		defer r.Close()
		for {
			m, err := r.ReadMessage(ctx)
			if ctx.Err() != nil {
				return
			} else if err != nil {
				t.Log("kafka-go:", err)
				continue
			}
			rec := record{Partition: m.Partition, Offset: m.Offset, Key: nullableString(m.Key), Value: nullableString(m.Value)}
			for _, h := range m.Headers {
				rec.Headers = append(rec.Headers, [2]string{h.Key, string(h.Value)})
			}
			onRecord(rec)
		}
	},
	offsetAt: func(t *testing.T, addr, topic string, at time.Time) int64 {
		r := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{addr}, Topic: topic, Partition: 0})
		defer r.Close()
		require.NoError(t, r.SetOffsetAt(t.Context(), at))
		return r.Offset()
	},
}
