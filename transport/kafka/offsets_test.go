package kafka_test

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestDescribeConsumerGroups(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := dial(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), within(t, 20*time.Second)
	create(t, cl, "a", 3)
	dial(t, cluster.Addr(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"))
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 1))

	groups, err := adm.DescribeConsumerGroups(ctx, "g", "none")
	require.NoError(t, err)
	require.ErrorIs(t, groups["none"].Err, kerr.GroupIDNotFound)
	g := groups["g"]
	require.NoError(t, g.Err)
	require.Equal(t, "Stable", g.State)
	require.NotEmpty(t, g.AssignorName)
	require.Len(t, g.Members, 1)
	require.Equal(t, []string{"a"}, g.Members[0].SubscribedTopics)
	require.Len(t, g.Members[0].Assignment["a"], 3)
	require.Equal(t, g.Members[0].Assignment, g.Members[0].TargetAssignment)
	require.Contains(t, g.Members[0].ClientHost, "127.0.0.1")
	require.Positive(t, g.Members[0].MemberEpoch)
}

// A client gets the partitions in several answers.
func TestDescribePartitionsInPieces(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := dial(t, cluster.Addr())
	for i, name := range []string{"c", "a", "b"} {
		create(t, cl, name, int32(i+2))
	}
	ask := func(limit int32, topics ...string) (found []string, answers int) {
		r := kmsg.NewPtrDescribeTopicPartitionsRequest()
		r.ResponsePartitionLimit = limit
		for _, name := range topics {
			r.Topics = append(r.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
		}
		for {
			a, err := r.RequestWith(within(t, 10*time.Second), cl)
			require.NoError(t, err)
			answers++
			for _, x := range a.Topics {
				if x.ErrorCode != 0 {
					found = append(found, *x.Topic+": "+kerr.ErrorForCode(x.ErrorCode).(*kerr.Error).Message)
				}
				for _, p := range x.Partitions {
					found = append(found, *x.Topic+string('0'+rune(p.Partition)))
					require.Len(t, p.ISR, 3)
				}
			}
			if a.NextCursor == nil {
				return found, answers
			}
			r.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: a.NextCursor.Topic, Partition: a.NextCursor.Partition}
		}
	}
	all := []string{"a0", "a1", "a2", "b0", "b1", "b2", "b3", "c0", "c1"}
	for limit, want := range map[int32]int{2000: 1, 9: 1, 3: 3, 1: 9} {
		found, answers := ask(limit)
		require.Equal(t, all, found)
		require.Equal(t, want, answers, "limit %d", limit)
	}
	found, _ := ask(2000, "c", "none", "c")
	require.Equal(t, []string{"c0", "c1", "none: UNKNOWN_TOPIC_OR_PARTITION"}, found)
}

// After a failover, a client finds out that it has lost nothing.
func TestEndsOfEpochs(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := dial(t, cluster.Addr())
	ctx := within(t, 20*time.Second)
	create(t, cl, "a", 1)
	send(t, cl, "a", 0, 10)
	before, err := cluster.Client().Topic("a").Partition(0).Info(ctx)
	require.NoError(t, err)
	require.NoError(t, cluster.Kill(before.Leader))
	send(t, cl, "a", 10, 15)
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

// The older request for configurations replaces all of them.
func TestReplaceConfigs(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := dial(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), within(t, 20*time.Second)
	_, err := adm.CreateTopic(ctx, 1, 3, map[string]*string{"retention.ms": kadm.StringPtr("1000"), "cleanup.policy": kadm.StringPtr("compact")}, "a")
	require.NoError(t, err)
	got, err := adm.AlterTopicConfigsState(ctx, []kadm.AlterConfig{{Name: "retention.bytes", Value: kadm.StringPtr("5000")}}, "a")
	require.NoError(t, err)
	require.NoError(t, got[0].Err)
	info, err := cluster.Client().Topic("a").Info(ctx)
	require.NoError(t, err)
	require.EqualValues(t, 5000, info.Config.RetentionBytes)
	require.Equal(t, 7*24*time.Hour, info.Config.Retention, "the default")
	require.True(t, info.Config.Compact, "it cannot be changed back")

	got, err = adm.AlterTopicConfigsState(ctx, []kadm.AlterConfig{{Name: "flush.ms", Value: kadm.StringPtr("1")}}, "a")
	require.NoError(t, err)
	require.ErrorIs(t, got[0].Err, kerr.InvalidConfig)
	require.Contains(t, got[0].ErrMessage, "flush.ms is not a configuration")
}
