package kafkaclients

import (
	"context"
	"testing"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/stretchr/testify/require"
)

var segmentio = client{name: "kafka-go", codecs: all,
	produce: func(t *testing.T, addr, topic, codec string, from, to int) {
		w := &kafka.Writer{Addr: kafka.TCP(addr), Topic: topic, Balancer: kafka.Murmur2Balancer{}, RequiredAcks: kafka.RequireAll, BatchSize: 1000, BatchTimeout: 10 * time.Millisecond}
		w.Compression = map[string]kafka.Compression{"gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4, "zstd": kafka.Zstd}[codec]
		transport := new(kafka.Transport) // the default one knows old topics alone, for 6 s
		defer transport.CloseIdleConnections()
		w.Transport = transport
		defer w.Close()
		var msgs []kafka.Message
		for n := from; n < to; n++ {
			r := numbered(n)
			m := kafka.Message{Key: content(r.Key), Value: content(r.Value)}
			for _, h := range r.Headers {
				m.Headers = append(m.Headers, kafka.Header{Key: h[0], Value: []byte(h[1])})
			}
			msgs = append(msgs, m)
		}
		require.NoError(t, w.WriteMessages(t.Context(), msgs...))
	},
	consume: func(ctx context.Context, t *testing.T, addr, topic, group string, got func(record)) {
		r := kafka.NewReader(kafka.ReaderConfig{
			Brokers: []string{addr}, Topic: topic, GroupID: group, StartOffset: kafka.FirstOffset, MaxWait: 200 * time.Millisecond,
			CommitInterval: 100 * time.Millisecond, HeartbeatInterval: heartbeat, SessionTimeout: session,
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
			rec := record{Partition: m.Partition, Offset: m.Offset, Key: text(m.Key), Value: text(m.Value)}
			for _, h := range m.Headers {
				rec.Headers = append(rec.Headers, [2]string{h.Key, string(h.Value)})
			}
			got(rec)
		}
	},
	offsetAt: func(t *testing.T, addr, topic string, at time.Time) int64 {
		r := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{addr}, Topic: topic, Partition: 0})
		defer r.Close()
		require.NoError(t, r.SetOffsetAt(t.Context(), at))
		return r.Offset()
	},
}
