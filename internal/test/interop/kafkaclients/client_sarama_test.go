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
	transact: transactWithSarama,
	offsetAt: func(t *testing.T, addr, topic string, at time.Time) int64 {
		cl, err := sarama.NewClient([]string{addr}, saramaConfig())
		require.NoError(t, err)
		defer cl.Close()
		offset, err := cl.GetOffset(topic, 0, at.UnixMilli())
		require.NoError(t, err)
		return offset
	},
}

func transactWithSarama(t *testing.T, addr string) {
	cfg := saramaConfig()
	cfg.Version, cfg.Net.MaxOpenRequests, cfg.Producer.Idempotent, cfg.Producer.Transaction.ID = sarama.MaxVersion, 1, true, "writer"
	cfg.Consumer.IsolationLevel, cfg.Consumer.Offsets.AutoCommit.Enable = sarama.ReadCommitted, false
	start := func() sarama.SyncProducer {
		p, err := sarama.NewSyncProducer([]string{addr}, cfg)
		require.NoError(t, err)
		t.Cleanup(func() { _ = p.Close() })
		return p
	}
	begin := func(p sarama.SyncProducer, value string) {
		require.NoError(t, p.BeginTxn())
		_, _, err := p.SendMessage(&sarama.ProducerMessage{Topic: "out", Value: sarama.StringEncoder(value)})
		require.NoError(t, err)
	}
	first := start()
	begin(first, "committed")
	require.NoError(t, first.CommitTxn())
	begin(first, "aborted")
	require.NoError(t, first.AbortTxn())
	begin(first, "fenced")
	second := start()
	require.ErrorIs(t, first.CommitTxn(), sarama.ErrProducerFenced)

	consumer, err := sarama.NewConsumer([]string{addr}, cfg)
	require.NoError(t, err)
	defer consumer.Close()
	var inputs [2]sarama.PartitionConsumer
	for p := range inputs {
		inputs[p], err = consumer.ConsumePartition("in", int32(p), sarama.OffsetOldest)
		require.NoError(t, err)
		defer inputs[p].Close()
	}
	for range transactionInputs {
		var m *sarama.ConsumerMessage
		select {
		case m = <-inputs[0].Messages():
		case m = <-inputs[1].Messages():
		}
		begin(second, string(m.Value))
		require.NoError(t, second.AddMessageToTxn(m, "copier", nil))
		require.NoError(t, second.CommitTxn())
	}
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
