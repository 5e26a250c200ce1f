package scenario

import (
	"bytes"
	"context"
	"iter"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

// requireAllReadersGet checks that every read API returns the wanted offsets from partition 0 of
// the orders topic, and that each group's commit reaches the high watermark.
func requireAllReadersGet(t *testing.T, client *samsa.Client, want []samsa.Offset) {
	t.Helper()
	briefly := func() context.Context {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		t.Cleanup(cancel)
		return ctx
	}
	read := func(recs iter.Seq2[samsa.Record, error]) (got []samsa.Offset) {
		for rec, err := range recs {
			require.NoError(t, err)
			got = append(got, rec.Offset)
		}
		return got
	}
	part := client.Topic(orders).Partition(0)
	info, err := part.Info(t.Context())
	require.NoError(t, err)
	all := part.Range(briefly(), info.Start, -1)
	require.Equal(t, want, read(all))
	require.Equal(t, want, read(all), "the same loop again")
	require.Equal(t, want, read(part.Records(briefly(), info.Start)))

	for name, start := range map[string]samsa.Start{"loop": samsa.StartEarliest, "poll": samsa.StartEarliest, "time": samsa.StartAt(time.Unix(1, 0))} {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: name, Topics: []string{orders}, Start: start, Manual: name == "poll"})
		require.NoError(t, err)
		var got []samsa.Offset
		if name == "poll" {
			for ctx := briefly(); ctx.Err() == nil; {
				recs, _ := consumer.Poll(ctx, 1)
				for _, rec := range recs {
					got = append(got, rec.Offset)
				}
			}
			require.NoError(t, consumer.Commit(t.Context()))
		} else {
			got = read(consumer.Records(briefly()))
		}
		require.NoError(t, consumer.Close())
		require.Equal(t, want, got, name)
		group, err := client.Group(name).Info(t.Context())
		require.NoError(t, err)
		require.Equal(t, info.HighWatermark, group.Partitions[0].Committed, name)
	}
}

func TestReadersSkipRecordsBelowLogStartInsideBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged bytes.Buffer
		broker, err := samsa.Open(t.Context(), samsa.Config{Logger: slog.New(slog.NewTextHandler(&logged, nil))})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		_, err = ordersProducer(t, client, samsa.ProducerConfig{}).SendTogether(t.Context(), slices.Repeat([]samsa.Record{{Topic: orders}}, 5))
		require.NoError(t, err)
		_, err = client.Topic(orders).Partition(0).DeleteBefore(t.Context(), 3)
		require.NoError(t, err)
		requireAllReadersGet(t, client, []samsa.Offset{3, 4})
		require.NoError(t, broker.Close())
		require.Regexp(t, `WARN msg="records deleted before the group's first read" group=loop .* next_offset=3`, logged.String())
	})
}

func TestReadersPassCompactedOffsetsAtLogEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, err := samsa.Open(t.Context(), samsa.Config{})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{
			Name: orders, Compact: true, MaxCompactionLag: time.Minute, TombstoneRetention: time.Minute,
		}))
		p := ordersProducer(t, client, samsa.ProducerConfig{})
		for _, rec := range []samsa.Record{{Key: []byte("kept"), Value: []byte("v")}, {Key: []byte("gone"), Value: []byte("v")}, {Key: []byte("gone")}} {
			rec.Topic = orders
			_, err := p.Send(t.Context(), rec)
			require.NoError(t, err)
		}
		time.Sleep(20 * time.Minute)
		requireAllReadersGet(t, client, []samsa.Offset{0})

		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "exact", Topics: []string{orders}, Manual: true})
		require.NoError(t, err)
		recs, err := consumer.Poll(t.Context(), 1)
		require.NoError(t, err)
		require.NoError(t, consumer.Commit(t.Context(), recs...))
		info, err := client.Group("exact").Info(t.Context())
		require.NoError(t, err)
		require.Zero(t, info.Partitions[0].Lag, "after a commit of the last record")
	})
}
