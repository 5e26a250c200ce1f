package kafka_test

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// After a leader failover, OffsetForLeaderEpoch shows a client that no records were lost.
func TestOffsetForLeaderEpochShowsNoLossAfterFailover(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr())
	ctx := contextWithTimeout(t, 20*time.Second)
	createReplicatedTopic(t, cl, "a", 1)
	produceNumberedRecords(t, cl, "a", 0, 10)
	before, err := cluster.Client().Topic("a").Partition(0).Info(ctx)
	require.NoError(t, err)
	require.NoError(t, cluster.Kill(before.Leader))
	produceNumberedRecords(t, cl, "a", 10, 15)
	end := func(partition, epoch int32) (kadm.OffsetForLeaderEpoch, error) {
		var r kadm.OffsetForLeaderEpochRequest
		r.Add("a", partition, epoch)
		got, err := kadm.NewClient(cl).OffsetForLeaderEpoch(ctx, r)
		return got["a"][partition], err
	}
	old, err := end(0, int32(before.Epoch))
	require.NoError(t, err)
	require.EqualValues(t, 10, old.EndOffset)
	require.EqualValues(t, before.Epoch, old.LeaderEpoch)
	next, err := end(0, int32(before.Epoch)+10)
	require.NoError(t, err)
	require.EqualValues(t, 15, next.EndOffset)
	_, err = end(1, 0)
	require.ErrorContains(t, err, "UNKNOWN_TOPIC_OR_PARTITION")
}

func TestListOffsetsReflectsDeletedRecords(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), contextWithTimeout(t, 20*time.Second)
	createReplicatedTopic(t, cl, "a", 1)
	at := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	for i := range 10 { // one batch per record
		r := &kgo.Record{Topic: "a", Value: []byte("x"), Timestamp: at.Add(time.Duration(i) * time.Minute)}
		require.NoError(t, cl.ProduceSync(ctx, r).FirstErr())
	}
	var to kadm.Offsets
	to.AddOffset("a", 0, 4, -1)
	deleted, err := adm.DeleteRecords(ctx, to)
	require.NoError(t, err)
	require.NoError(t, deleted.Error())
	require.EqualValues(t, 4, deleted["a"][0].LowWatermark)

	start, err := adm.ListStartOffsets(ctx, "a")
	require.NoError(t, err)
	require.EqualValues(t, 4, start["a"][0].Offset)
	end, err := adm.ListEndOffsets(ctx, "a")
	require.NoError(t, err)
	require.EqualValues(t, 10, end["a"][0].Offset)
	byTime, err := adm.ListOffsetsAfterMilli(ctx, at.Add(6*time.Minute+time.Second).UnixMilli(), "a")
	require.NoError(t, err)
	require.EqualValues(t, 7, byTime["a"][0].Offset)
	require.Equal(t, at.Add(7*time.Minute).UnixMilli(), byTime["a"][0].Timestamp, "the timestamp is that of the record")
	byTime, err = adm.ListOffsetsAfterMilli(ctx, time.Now().UnixMilli(), "a")
	require.NoError(t, err)
	require.EqualValues(t, 10, byTime["a"][0].Offset, "kadm asks for the end if there is no such record")

	to = kadm.Offsets{}
	to.AddOffset("a", 0, 11, -1)
	deleted, err = adm.DeleteRecords(ctx, to)
	require.NoError(t, err)
	require.ErrorIs(t, deleted["a"][0].Err, kerr.OffsetOutOfRange)
}
