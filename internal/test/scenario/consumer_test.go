package scenario

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// The way a Records loop exits determines whether its last record is redelivered.
func TestLastRecordIsRedeliveredDependingOnHowLoopExits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		cluster := samsatest.Start(t, 1)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for i := range 10 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "t", Value: []byte{byte(i)}})
			require.NoError(t, err)
		}
		// loop reads n records with a new consumer, and calls leave and breaks at the last one.
		loop := func(n int, leave func(c *samsa.Consumer, rec samsa.Record)) (got []byte) {
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
			require.NoError(t, err)
			defer func() { require.NoError(t, consumer.Close()) }()
			defer func() { _ = recover() }()
			for rec, err := range consumer.Records(ctx) {
				require.NoError(t, err)
				if got = append(got, rec.Value[0]); len(got) == n {
					leave(consumer, rec)
					break
				}
			}
			return got
		}
		nothing := func(*samsa.Consumer, samsa.Record) {}
		require.Equal(t, []byte{0, 1, 2}, loop(3, nothing))
		require.Equal(t, []byte{2, 3}, loop(2, nothing), "break: the last one was not processed")
		loop(2, func(*samsa.Consumer, samsa.Record) { panic("at record 4") })
		require.Equal(t, []byte{4, 5}, loop(2, func(c *samsa.Consumer, rec samsa.Record) {
			require.NoError(t, c.Commit(ctx, rec))
		}), "panic: the last record was not processed")
		require.Equal(t, []byte{6}, loop(1, nothing), "an explicit Commit marks the last record as processed")

		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
		require.NoError(t, err)
		defer consumer.Close()
		ended, cancel := context.WithCancel(ctx)
		defer cancel()
		n := 0
		for _, err := range consumer.Records(ended) {
			require.NoError(t, err)
			if n++; n == 2 {
				cancel() // the body runs to completion, so this record is processed
			}
		}
		require.Equal(t, 2, n)
		recs, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, []byte{8}, recs[0].Value)
	})
}

// Breaking out of a Records loop leaves the current record unprocessed. The next loop redelivers
// that record immediately, even though no new record arrives in the partition.
func TestConsumerRedeliversUnprocessedRecordImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "jobs"})
		require.NoError(t, err)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
		require.NoError(t, err)
		first := func() time.Duration {
			began := time.Now()
			for _, err := range consumer.Records(ctx) {
				require.NoError(t, err)
				break
			}
			return time.Since(began)
		}
		first()
		for _, idle := range []time.Duration{0, 100 * time.Millisecond, time.Minute} {
			time.Sleep(idle)
			require.Less(t, first(), 20*time.Millisecond)
		}
		require.NoError(t, consumer.Close())
	})
}

func TestCommitAcceptsOnlyDeliveredRecords(t *testing.T) {
	ctx := testContext(t)
	client := openSingleBroker(ctx, t)
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for i := range 10 {
		_, err := producer.Send(ctx, samsa.Record{Topic: "t", Value: fmt.Append(nil, i)})
		require.NoError(t, err)
	}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}, Manual: true})
	require.NoError(t, err)
	recs, err := consumer.Poll(ctx, 5)
	require.NoError(t, err)
	require.Len(t, recs, 5)
	committed := func() samsa.Offset {
		info, err := client.Group("g").Info(ctx)
		require.NoError(t, err)
		return info.Partitions[0].Committed
	}
	require.ErrorIs(t, consumer.Commit(ctx, samsa.Record{Topic: "t", Offset: 999}), samsa.ErrNotAssigned)
	require.ErrorIs(t, consumer.Commit(ctx, samsa.Record{Topic: "other"}), samsa.ErrNotAssigned)
	require.NoError(t, consumer.Commit(ctx, recs[3]))
	require.NoError(t, consumer.Commit(ctx, recs[1]), "an older commit does not rewind the offset")
	require.EqualValues(t, 4, committed())
	require.ErrorIs(t, consumer.Seek(samsa.TopicPartition{Topic: "t"}, -1), samsa.ErrOutOfRange)

	// Poll and Records share one position in the fetched batch.
	loop, cancel := context.WithCancel(ctx)
	for rec, err := range consumer.Records(loop) {
		require.NoError(t, err)
		if rec.Offset == 6 {
			cancel()
		}
	}
	cancel()
	recs, err = consumer.Poll(ctx, 2)
	require.NoError(t, err)
	require.EqualValues(t, 7, recs[0].Offset)
}

// A member commits metadata with its offset. The next member to be assigned the partition can read
// it.
func TestCommitMetadataIsVisibleToNextMember(t *testing.T) {
	ctx := t.Context()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	require.NoError(t, err)
	defer func() { require.NoError(t, broker.Close()) }()
	client := broker.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for range 5 {
		_, err := producer.Send(ctx, samsa.Record{Topic: "orders"})
		require.NoError(t, err)
	}

	orders := samsa.TopicPartition{Topic: "orders"}
	read := func(want samsa.Position) samsa.Record {
		var consumer *samsa.Consumer
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{
			Group: "mail", Topics: []string{"orders"}, Manual: true,
			OnAssigned: func(ps []samsa.TopicPartition) {
				got, err := consumer.Committed(ctx, ps...)
				require.NoError(t, err)
				require.Equal(t, []samsa.Position{want}, got)
			},
		})
		require.NoError(t, err)
		defer func() { require.NoError(t, consumer.Close()) }()
		recs, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.NoError(t, consumer.CommitAt(ctx, samsa.Position{TopicPartition: orders, Offset: 3, Epoch: recs[0].Epoch, Metadata: "note"}))
		require.ErrorIs(t, consumer.CommitAt(ctx, samsa.Position{Topic: "cars"}), samsa.ErrNotAssigned)
		return recs[0]
	}
	first := read(samsa.Position{TopicPartition: orders, Offset: -1, Epoch: -1})
	require.EqualValues(t, 0, first.Offset)
	require.EqualValues(t, 3, read(samsa.Position{TopicPartition: orders, Offset: 3, Epoch: first.Epoch, Metadata: "note"}).Offset)

	info, err := client.Group("mail").Info(ctx)
	require.NoError(t, err)
	require.EqualValues(t, 2, info.Partitions[0].Lag)
}

// Two consumers without a group each read all partitions of a topic, including one that is added
// later.
func TestConsumersWithoutAGroupReadAllPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		client := samsatest.Start(t, 3).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "old", Partitions: 2}))
		sendToEachPartition(t, ctx, client, "old", 2)
		var readers []*samsa.Consumer
		for range 2 {
			reader, err := client.NewConsumer(samsa.ConsumerConfig{Topics: []string{"old"}, AllPartitions: true})
			require.NoError(t, err)
			readers = append(readers, reader)
		}
		read := func(reader *samsa.Consumer, n int) (from []samsa.PartitionID) {
			for len(from) < n {
				recs, err := reader.Poll(ctx, 1)
				require.NoError(t, err)
				from = append(from, recs[0].Partition)
			}
			return from
		}
		for _, reader := range readers {
			require.ElementsMatch(t, []samsa.PartitionID{0, 1}, read(reader, 2))
		}
		require.NoError(t, client.AddPartitions(ctx, "old", 3))
		sendToEachPartition(t, ctx, client, "old", 3)
		for _, reader := range readers {
			require.ElementsMatch(t, []samsa.PartitionID{0, 1, 2}, read(reader, 3))
			require.ErrorIs(t, reader.Commit(ctx), samsa.ErrUnsupported)
			require.NoError(t, reader.Close())
		}
	})
}

// requireAllReadAPIsReturn checks that every read API returns the wanted offsets from partition 0
// of the orders topic, and that each group's commit reaches the high watermark.
func requireAllReadAPIsReturn(t *testing.T, client *samsa.Client, want []samsa.Offset) {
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
	part := client.Topic(ordersTopic).Partition(0)
	info, err := part.Info(t.Context())
	require.NoError(t, err)
	all := part.Range(briefly(), info.Start, -1)
	require.Equal(t, want, read(all))
	require.Equal(t, want, read(all), "the same loop again")
	require.Equal(t, want, read(part.Records(briefly(), info.Start)))

	for name, start := range map[string]samsa.Start{"loop": samsa.StartEarliest, "poll": samsa.StartEarliest, "time": samsa.StartAt(time.Unix(1, 0))} {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: name, Topics: []string{ordersTopic}, Start: start, Manual: name == "poll"})
		require.NoError(t, err)
		var got []samsa.Offset
		if name == "poll" {
			for ctx := briefly(); ctx.Err() == nil; {
				recs, _ := consumer.Poll(ctx, 1)
				for _, rec := range recs {
					got = append(got, rec.Offset)
				}
			}
			require.NoError(t, consumer.CommitAt(t.Context(), consumer.Processed()...))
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
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		_, err = ordersProducer(t, client, samsa.ProducerConfig{}).SendTogether(t.Context(), slices.Repeat([]samsa.Record{{Topic: ordersTopic}}, 5))
		require.NoError(t, err)
		_, err = client.Topic(ordersTopic).Partition(0).DeleteBefore(t.Context(), 3)
		require.NoError(t, err)
		requireAllReadAPIsReturn(t, client, []samsa.Offset{3, 4})
		require.NoError(t, broker.Close())
		require.Regexp(t, `WARN msg="records deleted before the group's first read" group=loop .* next_offset=3`, logged.String())
	})
}

func TestConsumersSkipCompactedOffsetsAtLogEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{
			Name: ordersTopic, Compact: true, MaxCompactionLag: time.Minute, TombstoneRetention: time.Minute,
		}))
		p := ordersProducer(t, client, samsa.ProducerConfig{})
		for _, rec := range []samsa.Record{{Key: []byte("kept"), Value: []byte("v")}, {Key: []byte("gone"), Value: []byte("v")}, {Key: []byte("gone")}} {
			rec.Topic = ordersTopic
			_, err := p.Send(t.Context(), rec)
			require.NoError(t, err)
		}
		time.Sleep(20 * time.Minute)
		requireAllReadAPIsReturn(t, client, []samsa.Offset{0})

		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "exact", Topics: []string{ordersTopic}, Manual: true})
		require.NoError(t, err)
		recs, err := consumer.Poll(t.Context(), 1)
		require.NoError(t, err)
		require.NoError(t, consumer.Commit(t.Context(), recs...))
		info, err := client.Group("exact").Info(t.Context())
		require.NoError(t, err)
		require.Zero(t, info.Partitions[0].Lag, "after a commit of the last record")
	})
}

// A hundred groups must each receive every record as soon as it is written. If the broker fails to
// wake a delayed fetch, that group receives the record much later or never.
func TestNoGroupWaitsForAvailableRecord(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for seed := range sample.Of(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { requirePromptDelivery(t, 1+2*(seed%2), 100) })
		})
	}
}

func requirePromptDelivery(t *testing.T, brokers, groups int) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	client := samsatest.Start(t, brokers).Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: trafficTopic, Partitions: 3}))
	read := make(chan int, groups)
	for g := range groups {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: fmt.Sprint("g", g), Topics: []string{trafficTopic}, Start: samsa.StartEarliest})
		require.NoError(t, err)
		go func() {
			for _, err := range consumer.Records(ctx) {
				if err != nil {
					return
				}
				read <- g
			}
		}()
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for n := range 60 {
		time.Sleep([]time.Duration{0, time.Millisecond, 500 * time.Millisecond}[n%3]) // 500 ms is just when a delayed fetch expires
		_, err := producer.Send(ctx, samsa.Record{Topic: trafficTopic, Key: fmt.Append(nil, n)})
		require.NoError(t, err)
		timeout := 100 * time.Millisecond
		if n < 10 { // some groups are still joining
			timeout = 10 * time.Second
		}
		over := time.After(timeout)
		for left := range groups {
			select {
			case <-read:
			case <-over:
				t.Fatalf("record %d: %d groups have not read it after %v", n, groups-left, timeout)
			}
		}
	}
}

func TestConsumerWithoutAGroupCanBePositionedBeforeItsFirstRead(t *testing.T) {
	first, second := samsa.TopicPartition{Topic: "t"}, samsa.TopicPartition{Topic: "t", Partition: 1}
	for name, cfg := range map[string]samsa.ConsumerConfig{
		"Partitions":    {Partitions: []samsa.TopicPartition{first, second}},
		"AllPartitions": {Topics: []string{"t"}, AllPartitions: true, Start: samsa.StartLatest},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
				client := c.Client()
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 2}))
				sendToEachPartition(t, ctx, client, "t", 2)
				time.Sleep(time.Second)
				later := time.Now()
				sendToEachPartition(t, ctx, client, "t", 2)
				for _, seek := range []func(*samsa.Consumer) error{
					func(c *samsa.Consumer) error { return c.Seek(second, 1) },
					func(c *samsa.Consumer) error { return c.SeekTime(ctx, later) },
				} {
					consumer, err := client.NewConsumer(cfg)
					require.NoError(t, err)
					require.NoError(t, seek(consumer))
					require.NoError(t, consumer.Pause(first))
					require.ErrorIs(t, consumer.Seek(samsa.TopicPartition{Topic: "t", Partition: 2}, 0), samsa.ErrNotAssigned)
					recs, err := consumer.Poll(ctx, 10)
					require.NoError(t, err)
					require.Len(t, recs, 1)
					require.Equal(t, second.Partition, recs[0].Partition)
					require.EqualValues(t, 1, recs[0].Offset)
					require.NoError(t, consumer.Close())
				}
			})
		})
	}
}
