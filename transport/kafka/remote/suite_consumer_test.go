package remote

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

// testRedeliveryAfterConsumeLoopExits checks which records are redelivered after a Records loop
// ends by break, by panic, or after an explicit commit.
func testRedeliveryAfterConsumeLoopExits(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "loops"}))
	sendValues(ctx, t, client, "loops", "0", "1", "2", "3", "4", "5", "6", "7", "8", "9")
	// loop reads n records with a new consumer, calls atLast with the last one, and breaks.
	loop := func(n int, atLast func(c *samsa.Consumer, rec samsa.Record)) (got string) {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "loops", Topics: []string{"loops"}})
		require.NoError(t, err)
		defer func() { require.NoError(t, consumer.Close()) }()
		defer func() { _ = recover() }()
		for rec, err := range consumer.Records(ctx) {
			require.NoError(t, err)
			if got += string(rec.Value); len(got) == n {
				atLast(consumer, rec)
				break
			}
		}
		return got
	}
	nothing := func(*samsa.Consumer, samsa.Record) {}
	require.Equal(t, "012", loop(3, nothing))
	require.Equal(t, "23", loop(2, nothing), "after a break, the last record is redelivered")
	loop(2, func(*samsa.Consumer, samsa.Record) { panic("at record 4") })
	require.Equal(t, "45", loop(2, func(c *samsa.Consumer, rec samsa.Record) {
		require.NoError(t, c.Commit(ctx, rec))
	}), "after a panic, the last record is redelivered")
	require.Equal(t, "6", loop(1, nothing), "an explicitly committed record is not redelivered")
}

// testCommitMetadataReachesNextConsumer checks that metadata committed by one member is visible to
// the partition's next owner.
func testCommitMetadataReachesNextConsumer(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "notes"}))
	sendValues(ctx, t, client, "notes", "0", "1", "2", "3", "4")
	tp := samsa.TopicPartition{Topic: "notes"}
	read := func(want samsa.Position) samsa.Record {
		var consumer *samsa.Consumer
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{
			Group: "notes", Topics: []string{"notes"}, Manual: true,
			OnAssigned: func(ps []samsa.TopicPartition) {
				got, err := consumer.Committed(ctx, ps...)
				require.NoError(t, err)
				require.Equal(t, []samsa.Position{want}, got)
			},
		})
		require.NoError(t, err)
		defer func() { require.NoError(t, consumer.Close()) }()
		records, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.NoError(t, consumer.CommitAt(ctx, samsa.Position{TopicPartition: tp, Offset: 3, Epoch: records[0].Epoch, Metadata: "note"}))
		require.ErrorIs(t, consumer.CommitAt(ctx, samsa.Position{Topic: "cars"}), samsa.ErrNotAssigned)
		return records[0]
	}
	first := read(samsa.Position{TopicPartition: tp, Offset: -1, Epoch: -1})
	require.Zero(t, first.Offset)
	require.EqualValues(t, 3, read(samsa.Position{TopicPartition: tp, Offset: 3, Epoch: first.Epoch, Metadata: "note"}).Offset)
	info, err := client.Group("notes").Info(ctx)
	require.NoError(t, err)
	require.EqualValues(t, 2, info.Partitions[0].Lag)
}

// testRangeStopsAtEndOffset checks that Range stops exactly at its end offset, and never stops
// earlier without an error.
func testRangeStopsAtEndOffset(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "ranges"}))
	sendValues(ctx, t, client, "ranges", "0", "1", "2", "3", "4", "5", "6", "7", "8", "9")
	read := func(ctx context.Context, p *samsa.Partition, from, to samsa.Offset) (got string, err error) {
		for rec, err := range p.Range(ctx, from, to) {
			if err != nil {
				return got, err
			}
			got += string(rec.Value)
		}
		return got, nil
	}
	p := client.Topic("ranges").Partition(0)
	for want, r := range map[string][2]samsa.Offset{"0123456789": {0, -1}, "012": {0, 3}, "3456": {3, 7}, "9": {9, 10}, "": {10, -1}} {
		got, err := read(ctx, p, r[0], r[1])
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for _, bad := range [][2]samsa.Offset{{0, 11}, {11, -1}, {-1, 5}, {6, 5}, {0, -2}} {
		_, err := read(ctx, p, bad[0], bad[1])
		require.ErrorIs(t, err, samsa.ErrOutOfRange, "%v", bad)
	}
	_, err := read(ctx, client.Topic("ranges").Partition(2), 0, -1)
	require.ErrorIs(t, err, samsa.ErrUnknownPartition)
	_, err = read(ctx, client.Topic("none").Partition(0), 0, -1)
	require.ErrorIs(t, err, samsa.ErrUnknownTopic)
	ended, cancel := context.WithCancel(ctx)
	cancel()
	_, err = read(ended, p, 0, -1)
	require.ErrorIs(t, err, context.Canceled)
}

func testConsumerMisuse(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "misuse"}))
	sendValues(ctx, t, client, "misuse", "a", "b")
	assigned, other := samsa.TopicPartition{Topic: "misuse"}, samsa.TopicPartition{Topic: "u"}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{assigned}})
	require.NoError(t, err)
	records, err := consumer.Poll(ctx, 1)
	require.NoError(t, err)
	require.Equal(t, "a", string(records[0].Value))
	require.NoError(t, consumer.Seek(assigned, 0))
	records, err = consumer.Poll(ctx, 1)
	require.NoError(t, err)
	require.Equal(t, "a", string(records[0].Value), "Seek rewinds the consumer")
	require.ErrorIs(t, consumer.Commit(ctx), samsa.ErrUnsupported, "there is no group")
	require.ErrorIs(t, consumer.Seek(other, 0), samsa.ErrNotAssigned)
	require.ErrorIs(t, consumer.Pause(other), samsa.ErrNotAssigned)
	require.NoError(t, consumer.Close())
	_, err = consumer.Poll(ctx, 1)
	require.ErrorIs(t, err, samsa.ErrClosed)
	_, err = client.NewConsumer(samsa.ConsumerConfig{Group: "misuse"})
	require.ErrorContains(t, err, "without Topics")
}

// testGrouplessConsumerReadsAllPartitions checks that a consumer without a group reads all
// partitions of a topic, including one that is added later.
func testGrouplessConsumerReadsAllPartitions(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "all", Partitions: 2}))
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	reader, err := client.NewConsumer(samsa.ConsumerConfig{Topics: []string{"all"}, AllPartitions: true})
	require.NoError(t, err)
	for _, partitions := range []int{2, 3} {
		if partitions > 2 {
			require.NoError(t, client.AddPartitions(ctx, "all", partitions))
		}
		var want, got []samsa.PartitionID
		for p := range samsa.PartitionID(partitions) {
			_, err := producer.Send(ctx, samsa.Record{Topic: "all", Partition: p})
			require.NoError(t, err)
			want = append(want, p)
		}
		for len(got) < partitions {
			records, err := reader.Poll(ctx, 1)
			require.NoError(t, err)
			got = append(got, records[0].Partition)
		}
		require.ElementsMatch(t, want, got)
	}
	require.NoError(t, reader.Close())
}

// testEmptyGroupOffsetsCanBeReset resets, commits and deletes the offsets of a group without members.
func testEmptyGroupOffsetsCanBeReset(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "resets", Partitions: 2}))
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	first := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	for i := range 20 {
		_, err := producer.Send(ctx, samsa.Record{
			Topic: "resets", Partition: samsa.PartitionID(i % 2), Time: first.Add(time.Duration(i/2) * time.Minute),
		})
		require.NoError(t, err)
	}
	group := client.Group("resets")
	committed := func() (all []samsa.Offset) {
		info, err := group.Info(ctx)
		require.NoError(t, err)
		for _, p := range info.Partitions {
			all = append(all, p.Committed)
		}
		return all
	}
	for _, c := range []struct {
		start samsa.Start
		want  samsa.Offset
	}{{samsa.StartLatest, 10}, {samsa.StartEarliest, 0}, {samsa.StartAt(first.Add(7 * time.Minute)), 7}} {
		require.NoError(t, group.Reset(ctx, c.start, "resets"))
		require.Equal(t, []samsa.Offset{c.want, c.want}, committed())
	}
	position := func(p samsa.PartitionID, offset samsa.Offset) samsa.Position {
		return samsa.Position{Topic: "resets", Partition: p, Offset: offset, Epoch: -1}
	}
	require.NoError(t, group.Commit(ctx, position(0, 4), position(1, -1)))
	require.Equal(t, []samsa.Offset{4}, committed(), "-1 deletes a commit")
	require.ErrorIs(t, group.Reset(ctx, samsa.StartEarliest, "none"), samsa.ErrUnknownTopic)
	require.ErrorIs(t, group.Commit(ctx, position(2, 0)), samsa.ErrUnknownPartition)
	require.ErrorIs(t, group.Commit(ctx, position(0, -2)), samsa.ErrOutOfRange)
	require.ErrorIs(t, client.Group("").Reset(ctx, samsa.StartEarliest, "resets"), samsa.ErrUnknownGroup)
}

type ride struct{ Zone int }

// testTypedRecordsRoundTrip checks that typed values round-trip through Kafka, and that a decoding
// error identifies the record.
func testTypedRecordsRoundTrip(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "typed"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	rides := samsa.JSON[ride]("typed")
	_, err = rides.Send(ctx, producer, []byte("ann"), ride{3})
	require.NoError(t, err)
	_, err = producer.Send(ctx, samsa.Record{Topic: "typed", Value: []byte("{")})
	require.NoError(t, err)
	var got []string
	for m, err := range rides.Read(client.Topic("typed").Partition(0).Range(ctx, 0, -1)) {
		if _, bad := errors.AsType[*samsa.DecodeError](err); bad {
			require.ErrorContains(t, err, "offset 1 of typed/0")
			got = append(got, "bad")
			continue
		}
		require.NoError(t, err)
		got = append(got, fmt.Sprint(string(m.Record.Key), m.Value.Zone))
	}
	require.Equal(t, []string{"ann3", "bad"}, got)
}

// testGroupConsumesTopicCreatedLater subscribes a group to a topic that does not exist yet. The
// group must receive the topic's first record, and again after the topic is deleted and recreated.
func testGroupConsumesTopicCreatedLater(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "late", Topics: []string{"late"}, CommitInterval: 10 * time.Millisecond})
	require.NoError(t, err)
	got := make(chan string)
	ended := make(chan error, 1)
	reading, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		for rec, err := range consumer.Records(reading) {
			if err != nil {
				ended <- err
				return
			}
			got <- string(rec.Value)
		}
		ended <- nil
	}()
	for _, value := range []string{"old", "new"} {
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "late"}))
		sendValues(ctx, t, client, "late", value)
		select {
		case rec := <-got:
			require.Equal(t, value, rec)
		case err := <-ended:
			require.NoError(t, err, "the loop ended")
		case <-ctx.Done():
			require.NoError(t, ctx.Err(), "waiting for the %s record", value)
		}
		if value == "old" {
			require.NoError(t, client.DeleteTopic(ctx, "late"))
		}
	}
	stop()
	require.NoError(t, <-ended)
	require.NoError(t, consumer.Close())
}

// testServerSideAssignorSelection checks that a group can use one of Kafka's server-side assignors
// and that a member can be evicted. An assignor that Kafka lacks must be rejected with an error
// that names it.
func testServerSideAssignorSelection(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	for _, name := range []string{"left", "right"} {
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: name, Partitions: 2}))
		sendValues(ctx, t, client, name, "a")
	}
	group := samsa.ConsumerConfig{Group: "sides", Topics: []string{"left", "right"}, Assignor: "range", Manual: true}
	consumer, err := client.NewConsumer(group)
	require.NoError(t, err)
	for range 2 {
		_, err = consumer.Poll(ctx, 1)
		require.NoError(t, err)
	}
	info, err := client.Group("sides").Info(ctx)
	require.NoError(t, err)
	require.Len(t, info.Members, 1)
	require.Len(t, info.Members[0].Assigned, 4)
	require.Regexp(t, `^[^/]+$`, info.Members[0].Host)
	require.NoError(t, client.Group("sides").Evict(ctx, info.Members[0].ID))
	_, err = client.Group("sides").Info(ctx)
	require.ErrorIs(t, err, samsa.ErrUnknownGroup, "a group without members or commits no longer exists")
	require.NoError(t, consumer.Close())

	group.Group, group.Assignor = "turns", "roundrobin"
	consumer, err = client.NewConsumer(group)
	require.NoError(t, err)
	short, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err = consumer.Poll(short, 1)
	require.ErrorIs(t, err, samsa.ErrUnsupported)
	require.ErrorContains(t, err, `Kafka has no assignor "roundrobin"; choose one of its group.consumer.assignors`)
	require.NotContains(t, err.Error(), "Config.Assignors")
	require.NoError(t, consumer.Close())
}

// testLagExcludesDeletedRecords checks that deleted records do not count towards a group's lag.
func testLagExcludesDeletedRecords(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "lag"}))
	sendValues(ctx, t, client, "lag", "0", "1", "2", "3", "4", "5")
	group := client.Group("lag")
	require.NoError(t, group.Commit(ctx, samsa.Position{Topic: "lag", Offset: 1, Epoch: -1}))
	for _, at := range []struct{ before, lag samsa.Offset }{{1, 5}, {4, 2}, {6, 0}} {
		_, err := client.Topic("lag").Partition(0).DeleteBefore(ctx, at.before)
		require.NoError(t, err)
		info, err := group.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, at.lag, info.Partitions[0].Lag, "without the records before %d", at.before)
	}
}
