package kafkaclients

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
)

func saramaConfig() *sarama.Config {
	cfg := sarama.NewConfig()
	cfg.Producer.Return.Successes = true
	cfg.Producer.RequiredAcks = sarama.WaitForAll
	cfg.Producer.Partitioner = sarama.NewMurmur2Partitioner
	cfg.Consumer.Offsets.Initial = sarama.OffsetOldest
	cfg.Consumer.Offsets.AutoCommit.Interval = 100 * time.Millisecond
	cfg.Consumer.Group.Heartbeat.Interval = heartbeatInterval
	cfg.Consumer.Group.Session.Timeout = sessionTimeout
	return cfg
}

var saramaClient = clientLibrary{name: "sarama", codecs: allCodecs,
	produce: func(t *testing.T, addr, topic, codec string, from, to int) {
		cfg := saramaConfig()
		require.NoError(t, cfg.Producer.Compression.UnmarshalText([]byte(codec)))
		if codec == "zstd" { // zstd needs Produce v7 or later
			cfg.Version = sarama.V2_8_0_0
		}
		p, err := sarama.NewSyncProducer([]string{addr}, cfg)
		require.NoError(t, err)
		defer p.Close()
		var msgs []*sarama.ProducerMessage
		for n := from; n < to; n++ {
			r := numberedRecord(n)
			m := &sarama.ProducerMessage{Topic: topic}
			if r.Key != nil {
				m.Key = sarama.StringEncoder(*r.Key)
			}
			if r.Value != nil {
				m.Value = sarama.StringEncoder(*r.Value)
			}
			for _, h := range r.Headers {
				m.Headers = append(m.Headers, sarama.RecordHeader{Key: []byte(h[0]), Value: []byte(h[1])})
			}
			msgs = append(msgs, m)
		}
		require.NoError(t, p.SendMessages(msgs))
	},
	consume: func(ctx context.Context, t *testing.T, addr, topic, group string, onRecord func(record)) {
		g, err := sarama.NewConsumerGroup([]string{addr}, group, saramaConfig())
		if err != nil {
			t.Error(err)
			return
		}
		defer g.Close()
		for ctx.Err() == nil {
			if err := g.Consume(ctx, []string{topic}, saramaHandler(onRecord)); err != nil && !errors.Is(err, sarama.ErrClosedConsumerGroup) {
				t.Log("sarama: ", err)
			}
		}
	},
	offsetAt: func(t *testing.T, addr, topic string, at time.Time) int64 {
		cl, err := sarama.NewClient([]string{addr}, saramaConfig())
		require.NoError(t, err)
		defer cl.Close()
		offset, err := cl.GetOffset(topic, 0, at.UnixMilli())
		require.NoError(t, err)
		return offset
	},
}

type saramaHandler func(record)

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (onRecord saramaHandler) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case m, ok := <-claim.Messages():
			if !ok {
				return nil
			}
			rec := record{Partition: int(m.Partition), Offset: m.Offset, Key: nullableString(m.Key), Value: nullableString(m.Value)}
			for _, h := range m.Headers {
				rec.Headers = append(rec.Headers, [2]string{string(h.Key), string(h.Value)})
			}
			onRecord(rec)
			s.MarkMessage(m, "")
		case <-s.Context().Done():
			return nil
		}
	}
}
