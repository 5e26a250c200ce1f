package kafka

import (
	"math"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/health"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (f *wireFixture) commitOffset(topic string, offset int64, epoch int32) {
	f.send(&kmsg.OffsetCommitRequest{Version: 7, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: epoch}}},
	}})
	require.Zero(f.t, f.receive().(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

func (f *wireFixture) committedOffset(topic string) int64 {
	f.send(&kmsg.OffsetFetchRequest{Version: 5, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}})
	return f.receive().(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset
}

func TestNegativeCommitReadsBack(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		for _, offset := range []int64{-2, 0, -2, 1, -1, -1001, minNegativeCommit, math.MinInt64} {
			f.commitOffset("a", offset, -3) // a client's epoch must not pass for a number
			require.Equal(t, max(offset, minNegativeCommit), f.committedOffset("a"))
		}
	})
}

func TestNegativeCommitIsTheLogStartToSamsaClients(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		f.send(produceRequest(-1, 0, batchOf("second")), produceRequest(-1, 0, batchOf("third")))
		f.expectOffset(1, 2)
		_, err := f.Client().Topic("a").Partition(0).DeleteBefore(t.Context(), 1)
		require.NoError(t, err)
		f.commitOffset("a", -2, -1)

		info, err := f.Client().Group("g").Info(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 1, info.Partitions[0].Committed)
		require.EqualValues(t, 2, info.Partitions[0].Lag)

		consumer, err := f.Client().NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"a"}, Start: samsa.StartLatest, Manual: true})
		require.NoError(t, err)
		defer consumer.Close()
		records, err := consumer.Poll(t.Context(), 1)
		require.NoError(t, err)
		require.Equal(t, "second", string(records[0].Value))

		positions, err := consumer.Committed(t.Context())
		require.NoError(t, err)
		positions[0].Offset = 2
		require.NoError(t, consumer.CommitAt(t.Context(), positions...))
		require.EqualValues(t, 2, f.committedOffset("a"), "a reused position does not carry the number")
	})
}

func TestNegativeCommitNeedsNoPartitionLeader(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		other := f.leader%3 + 1
		f.send(&kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: "b", NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(other)}}},
		}}})
		f.receive()
		f.commitOffset("b", 5, -1)
		require.NoError(t, f.Kill(other))
		time.Sleep(30 * time.Second)
		f.commitOffset("b", -2, -1)
		require.EqualValues(t, -2, f.committedOffset("b"))
	})
}

func TestNegativeCommitInTransactionSurvivesReplay(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		p := f.initProducer("p")
		req := p.commitOffset(3)
		req.Topics[0].Partitions[0].Offset = -2
		f.expect(p.addOffsets())
		f.expect(req)
		require.NoError(t, f.Kill(f.leader))
		require.NoError(t, f.Restart(t.Context(), f.leader))
		f.connect(Config{}, memoryBudgetBytes)
		require.Equal(t, "Ongoing", f.stateOf(p)) // waits for the coordinator, which EndTxn does not
		f.expect(p.commit(3))
		time.Sleep(time.Second)
		require.EqualValues(t, -2, f.committedOffset("a"))
	})
}

func TestNegativeCommitIsAResetToHealthAndBackups(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		check := func() []health.Problem { return health.Check(t.Context(), health.Config{Client: f.Client()}).Problems }
		f.commitOffset("a", 0, -1)
		want := check()
		f.commitOffset("a", -2, -1)
		require.Equal(t, want, check())

		store := storetest.Memory()
		_, err := backup.Once(t.Context(), f.Client(), store, backup.Config{})
		require.NoError(t, err)
		f.restoreTopic(store, backup.DefaultGap)
		require.Zero(t, f.committedOffset("a"))
	})
}

func TestNegativeCommitSkipsNothingAfterLogStartMoves(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		f.commitOffset("a", -2, -1)
		f.expect(produceRequest(-1, 0, batchOf("second")))
		_, err := f.Client().Topic("a").Partition(0).DeleteBefore(t.Context(), 1)
		require.NoError(t, err)
		require.EqualValues(t, -2, f.committedOffset("a"))

		consumer, err := f.Client().NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"a"}, Start: samsa.StartLatest})
		require.NoError(t, err)
		defer consumer.Close()
		records, err := consumer.Poll(t.Context(), 1)
		require.NoError(t, err)
		require.Equal(t, "second", string(records[0].Value))
	})
}

func TestOffsetsTopicShowsNegativeCommit(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		f.commitOffset("a", -2, -1)
		topic, _ := f.listener.router.View.Topic(topics.Offsets)
		all := kmsg.FetchRequestTopic{Topic: topics.Offsets}
		for n := range topic.Partitions {
			all.Partitions = append(all.Partitions, kmsg.FetchRequestTopicPartition{Partition: int32(n), PartitionMaxBytes: 1 << 20})
		}
		var batches []byte
		resp := f.roundTrip(&kmsg.FetchRequest{Version: 4, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{all}})
		for _, p := range resp.(*kmsg.FetchResponse).Topics[0].Partitions {
			batches = append(batches, p.RecordBatches...)
		}
		var batch kmsg.RecordBatch
		require.NoError(t, batch.ReadFrom(batches))
		var record kmsg.Record
		require.NoError(t, record.ReadFrom(batch.Records))
		commit, err := offsets.DecodeCommit(record.Value)
		require.NoError(t, err)
		require.EqualValues(t, -2, commit.Offset)
		require.Equal(t, log.NoEpoch, commit.Epoch)
	})
}
