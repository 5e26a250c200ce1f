package kafkaclients

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

var franzClient = clientLibrary{name: "franz-go", codecs: allCodecs,
	produce: func(t *testing.T, addr, topic, codec string, from, to int) {
		codecs := map[string]kgo.CompressionCodec{
			"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
		}
		cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codecs[codec]))
		require.NoError(t, err)
		defer cl.Close()
		var recs []*kgo.Record
		for n := from; n < to; n++ {
			r := numberedRecord(n)
			rec := &kgo.Record{Key: nullableBytes(r.Key), Value: nullableBytes(r.Value)}
			for _, h := range r.Headers {
				rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
			}
			recs = append(recs, rec)
		}
		require.NoError(t, cl.ProduceSync(t.Context(), recs...).FirstErr())
	},
	consume: func(ctx context.Context, t *testing.T, addr, topic, group string, onRecord func(record)) {
		cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.HeartbeatInterval(heartbeatInterval), kgo.SessionTimeout(sessionTimeout))
		if err != nil {
			t.Error(err)
			return
		}
		defer cl.Close()
		for ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				rec := record{Partition: int(r.Partition), Offset: r.Offset, Key: nullableString(r.Key), Value: nullableString(r.Value)}
				for _, h := range r.Headers {
					rec.Headers = append(rec.Headers, [2]string{h.Key, string(h.Value)})
				}
				onRecord(rec)
			})
		}
	},
	transact: transactWithFranz,
	offsetAt: func(t *testing.T, addr, topic string, at time.Time) int64 {
		cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
		require.NoError(t, err)
		defer cl.Close()
		found, err := kadm.NewClient(cl).ListOffsetsAfterMilli(t.Context(), at.UnixMilli(), topic)
		require.NoError(t, err)
		return found[topic][0].Offset
	},
}

func transactWithFranz(t *testing.T, addr string) {
	ctx := t.Context()
	opts := []kgo.Opt{kgo.SeedBrokers(addr), kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("out")}
	first, err := kgo.NewClient(opts...)
	require.NoError(t, err)
	defer first.Close()
	begin := func(value string) {
		require.NoError(t, first.BeginTransaction())
		require.NoError(t, first.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
	}
	begin("committed")
	require.NoError(t, first.EndTransaction(ctx, kgo.TryCommit))
	begin("aborted")
	require.NoError(t, first.EndTransaction(ctx, kgo.TryAbort))
	begin("fenced")
	second, err := kgo.NewGroupTransactSession(append(opts, kgo.ConsumerGroup("copier"), kgo.ConsumeTopics("in"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	require.NoError(t, err)
	defer second.Close()
	_, _, err = second.Client().ProducerID(ctx)
	require.NoError(t, err)
	require.ErrorIs(t, first.EndTransaction(ctx, kgo.TryCommit), kerr.ProducerFenced)

	for left := transactionInputs; left > 0; {
		fetches := second.PollRecords(ctx, 5)
		require.NoError(t, fetches.Err())
		require.NoError(t, second.Begin())
		for r := range fetches.RecordsAll() {
			require.NoError(t, second.ProduceSync(ctx, kgo.KeySliceRecord(r.Key, r.Value)).FirstErr())
		}
		committed, err := second.End(ctx, kgo.TryCommit)
		require.NoError(t, err)
		if committed {
			left -= fetches.NumRecords()
		}
	}
}
